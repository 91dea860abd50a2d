"""The drop-in with the queueing that single maps keep against the other files (see `apply.reconcile.harms.keeping`).

It is read last, so that its values also take precedence over a LUN's section in the host's own files. A section here does not claim a
map: it has no name, no blacklist exception and no allow-list line.
"""

from collections.abc import Mapping

from apply.files.header import with_header
from apply.files.main_file import lun_section_text
from apply.files.render import QUEUEING_DROP_IN, RenderedFile, rendered_text
from apply.syntax.reader import read_conf

KeptValues = Mapping[str, Mapping[str, str]]
"""The values of maps, by WWID and keyword."""


def with_kept_values(files: Mapping[str, RenderedFile], values: KeptValues) -> dict[str, RenderedFile]:
    """Return the managed files with exactly these values in the drop-in. Without a value, there is no such file."""
    result = {name: file for name, file in files.items() if name != QUEUEING_DROP_IN}
    if values:
        sections = (lun_section_text({"wwid": wwid, **values[wwid]}) for wwid in sorted(values))
        lines = ["# These maps keep their queueing for now. `pathmesh apply` shows why.", "multipaths {", *sections, "}\n"]
        result[QUEUEING_DROP_IN] = RenderedFile(with_header("\n".join(lines)), 0o644)
    return result


def kept_values(files: Mapping[str, RenderedFile]) -> KeptValues:
    """Return the values in the drop-in among `files`."""
    sections = read_conf(rendered_text(files.get(QUEUEING_DROP_IN))).luns()
    return {wwid: {keyword: value for keyword, value in section.items() if keyword != "wwid"} for wwid, section in sections.items()}
