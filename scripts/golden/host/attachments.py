"""The record of a map that a node tracks although it is not configured."""

from collections.abc import Iterator

from apply.health.baseline import AttachmentRecord, Baseline, LastPath, encode_baseline


def attachment_files() -> Iterator[tuple[str, bytes]]:
    """Yield the name and the content of each file."""
    attachment = AttachmentRecord("boot-1", "mpatha", was_used=True, in_use=True, faulted=True, vanished=True)
    yield "baseline.record", encode_baseline(Baseline(("fc:0xa>0xaaaa",), attachment=attachment))


NAMESPACES = Baseline(
    ("eui.1 #1", "eui.2 #2"), attachments={"": AttachmentRecord("boot-1"), "eui.1": AttachmentRecord("boot-1", "", True, True)}
)


def namespace_attachment_files() -> Iterator[tuple[str, bytes]]:
    """Yield the record of a subsystem with a namespace in use, and with one that an earlier version has reported as lost."""
    yield "baseline.record", encode_baseline(NAMESPACES)


LAST_PATHS = Baseline(attachments={f"eui.{fate}": AttachmentRecord("boot-1", faulted=True, last_path=fate) for fate in LastPath})


def last_path_files() -> Iterator[tuple[str, bytes]]:
    """Yield a record that says what has become of the last working path of each namespace."""
    yield "baseline.record", encode_baseline(LAST_PATHS)
