"""The record of a map that a node tracks although it is not configured."""

from apply.health.baseline import AttachmentRecord, Baseline, LastPath

NAMESPACES = Baseline(
    ("eui.1 #1", "eui.2 #2"), attachments={"": AttachmentRecord("boot-1"), "eui.1": AttachmentRecord("boot-1", "", True, True)}
)


LAST_PATHS = Baseline(attachments={f"eui.{fate}": AttachmentRecord("boot-1", faulted=True, last_path=fate) for fate in LastPath})
