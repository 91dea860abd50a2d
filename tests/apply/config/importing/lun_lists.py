"""Sample WWIDs, and the result of importing a list of LUNs."""

from apply.config.host_facts import NO_HOST_FACTS
from apply.config.importing.read_file import FileFormat, detect_file_format, read_import_file
from apply.config.model import build_model
from store.text_decoding import decode_text

X, Y = "600140500000000C00000000000000A1", "600140500000000C00000000000000A2"
A, B = f"3{X.lower()}", f"3{Y.lower()}"
NAMED, UNNAMED = {A: "mail", B: "wiki"}, {A: None, B: None}


def read(text, document=None):
    """Return the imported aliases by WWID, and the notes."""
    text = decode_text(text if isinstance(text, bytes) else text.encode())
    kind = detect_file_format(text)
    assert kind in (FileFormat.LUN_TABLE, FileFormat.TOPOLOGY)
    changes, notes = read_import_file(kind, text)(document or {}, NO_HOST_FACTS, build_model)
    return {key.removeprefix("wwid/"): options.get("alias") for key, options in changes.items()}, notes
