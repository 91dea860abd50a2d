"""Preservation of the settings of LUNs that are no longer configured, but whose maps are in use or left to a task.

The edit that creates the task also removes the LUN from the configuration. Until the task has checked this host, the map may be in use
or have queued I/O, so it keeps its name and its options. The edit alone then changes no file and needs no `reconfigure`.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace

from apply.config import recheck_wwid
from apply.files.header import with_body
from apply.files.main_file import read_main_file
from apply.files.render import MAIN_DROP_IN, OVERRIDES_DROP_IN, Rendered, RenderedFile, rendered_text
from apply.reconcile.plan import DesiredState, wanted_names
from apply.syntax.reader import read_conf


def with_retiring_luns(desired: DesiredState, verified: Mapping[str, RenderedFile]) -> DesiredState:
    """Return the desired state with the sections that the retiring LUNs have in the `verified` files.

    An alias that another LUN is to get is not preserved. If nothing else is configured, the whole teardown waits for the task.
    """
    if not desired.retiring or MAIN_DROP_IN not in verified:
        return desired
    if desired.empty:
        saved = read_main_file(rendered_text(verified[MAIN_DROP_IN]))
        if not desired.may_remove and saved.luns.keys() - desired.retiring:
            return desired  # the plan waits, because a restored node that counted as in sync could later remove these LUNs
        overrides = read_conf(rendered_text(verified.get(OVERRIDES_DROP_IN)))
        return replace(desired, rendered=Rendered(dict(verified), (), saved, overrides), empty=False)
    return with_saved_sections(desired, verified, desired.retiring)


def with_saved_sections(desired: DesiredState, verified: Mapping[str, RenderedFile], wwids: Collection[str]) -> DesiredState:
    """Return the desired state with the sections that these LUNs have in the `verified` main file."""
    saved, rendered = read_main_file(rendered_text(verified[MAIN_DROP_IN])), desired.rendered
    sections = {wwid: saved.luns[wwid] for wwid in wwids if wwid in saved.luns}
    if not sections:
        return desired
    taken = set(wanted_names(desired).values())
    main = replace(rendered.main, luns={**rendered.main.luns, **sections})
    main = main.without_aliases([wwid for wwid, section in sections.items() if section.get("alias") in taken])
    if desired.empty:  # the options that a LUN's section cannot contain must outlast the last configured LUN
        protection = {keyword: value for keyword, value in saved.defaults.items() if keyword == recheck_wwid.KEYWORD}
        main = replace(main, defaults={**protection, **main.defaults}, overrides=saved.overrides)
    file = rendered.files[MAIN_DROP_IN]
    has_key = any("reservation_key" in section for section in sections.values())
    file = RenderedFile(with_body(file.content, main.text()), verified[MAIN_DROP_IN].mode & file.mode if has_key else file.mode)
    return replace(desired, rendered=replace(rendered, main=main, files={**rendered.files, MAIN_DROP_IN: file}))
