"""The audit's report as one HTML page, which loads nothing and has no script."""

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from datetime import UTC, datetime
from html import escape

from agent.cli.commands.audit import layers, outline
from agent.cli.commands.audit.diagram import san_svg
from agent.cli.terminal.output import printable_line
from agent.responses.audit import AuditInventoryJson, AuditPlaceJson, AuditReportJson
from store.errors import abbreviate_list, format_precise_size, list_nodes

_STYLE = """
@page { margin: 16mm 14mm; @bottom-right { content: counter(page) " / " counter(pages); font: 8pt system-ui, sans-serif; } }
body { font: 15px/1.45 system-ui, sans-serif; max-width: 62rem; margin: 2rem auto; padding: 0 1rem; color: #1b1f24; background: #fff; }
h1 { font-size: 1.7em; margin: 0; }
h2 { font-size: 1.2em; margin: 1.6em 0 0.5em; border-bottom: 1px solid #8c959f; }
h3 { font-size: 1em; margin: 0.3em 0; display: flex; }
h2, h3 { break-after: avoid; }
h3 b { color: var(--colour); flex: 0 0 8.5em; }
section { border-left: 4px solid var(--colour); padding: 0.1em 0.8em; margin: 0.8em 0; overflow-wrap: anywhere; }
.answer { border: 2px solid var(--colour); border-left-width: 8px; padding: 0.5em 1em; margin: 0.6em 0; overflow-wrap: anywhere; }
.answer b { font-size: 1.25em; } .answer b, .verdict b, .layers td:first-child { color: var(--colour); }
.layers { table-layout: fixed; margin: 0.2em 0 0.5em; } .layers td:first-child { width: 8.1em; } .layers td:nth-child(2) { width: 33%; }
.layers tr:last-child td { border: 0; } dd ul { margin: 0; padding-left: 1.2em; }
dl { display: grid; grid-template-columns: 8.5em minmax(0, 1fr); margin: 0.5em 0; }
dl + dl { border-top: 1px solid #d0d7de; padding-top: 0.5em; }
dt, th, .muted { color: #57606a; }
dd { margin: 0; }
code { background: #eff1f3; padding: 0 0.2em; }
table { border-collapse: collapse; width: 100%; margin: 0.6em 0 1.2em; font-size: 0.93em; }
th, td { text-align: left; vertical-align: top; padding: 0.25em 1em 0.25em 0; border-bottom: 1px solid #d0d7de; }
th { white-space: nowrap; } td { overflow-wrap: anywhere; min-width: 5.5em; }
dl, tr, ul, figure { break-inside: avoid; }
figure { margin: 0; }
svg { width: 100%; font-size: 12px; } svg rect { fill: #f6f8fa; stroke: #57606a; } svg .name { font-weight: bold; }
svg path { fill: none; stroke: #1a7332; stroke-width: 1.2; }
svg .down { stroke: #b3141e; stroke-width: 2.2; stroke-dasharray: 7 4; } svg .unknown { stroke: #57606a; stroke-dasharray: 2 3; }
.error, .no { --colour: #b3141e; } .warning, .fails { --colour: #9a4d00; } .accepted { --colour: #0a58ad; }
.passed, .yes, .returns { --colour: #1a7332; } .not-checked, .cannot-tell, .nothing-to-check, .info { --colour: #57606a; }
@media screen and (max-width: 40rem) {
body { margin: 1rem auto; padding: 0 0.75rem; overflow-wrap: anywhere; } h1 { font-size: 1.35em; } .answer b { font-size: 1.1em; }
h3, h3 b, dl, table, tbody, tr, td { display: block; } dt { margin-top: 0.4em; } ul { padding-left: 1.2em; } thead { display: none; }
tr { padding: 0.4em 0; border-bottom: 1px solid #d0d7de; } td { border: 0; padding: 0; } .layers tr td:nth-child(n) { width: auto; }
table:not(.layers) td:first-child { font-weight: bold; } td[title]::before { content: attr(title) ": "; color: #57606a; }
figure div { overflow-x: auto; } svg { min-width: 44rem; }
}
@media print { body { font-size: 9.5pt; max-width: none; margin: 0; padding: 0; } svg { max-height: 220mm; } }
"""
_AGENTS_TEXTS = ("evidence", "consequence", outline.STEP, outline.IF_INTENDED, outline.IF_IT_RETURNS)
"""The texts whose backticks mark commands. The others are names or reasons, which users have written."""
_TIMES_CODE = "outage-tolerance"
_MAX_LISTED_NODES = 8
_MAX_LISTED_LUNS = 40
_MAX_LISTED_LAYERS = 32


def report_page(report: AuditReportJson) -> str:
    """Return the page: the answers, the findings, the layers, the inventory, the checks, and what the audit cannot see."""
    title = escape(printable_line(f"SAN audit of {outline.subject(report)}"))
    created = datetime.fromtimestamp(report["time"], UTC).strftime("%Y-%m-%d %H:%M UTC")
    age = "" if report["refreshed"] else " Some facts were several minutes old."
    inventory = report.get("inventory")
    names = {lun["wwid"]: lun["name"] for lun in inventory["luns"]} if inventory else {}
    lines = [
        '<!doctype html>\n<html lang="en">\n<meta charset="utf-8">',
        """<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">""",
        '<meta name="viewport" content="width=device-width, initial-scale=1">',
        f"<title>{title}</title>\n<style>{_STYLE}</style>\n<h1>{title}</h1>",
        f'<p class="muted">Will failover and a reboot work? Created on {created} by Pathmesh {_markup(report["version"])}.{age}</p>',
        *_verdict(report),
        *_chapter("Findings", _faults(report, outline.faults(report, accepted=False), names)),
        *_chapter(outline.OTHER_PROBLEMS, _faults(report, outline.other_problems(report), names)),
        *_chapter("Not checked", _gaps(report)),
        *_chapter("Notes", _table(("Where", "Note"), ((note["where"], note["text"]) for _, note in outline.notes(report, detail=False)))),
        *_chapter("Accepted findings", _faults(report, outline.faults(report, accepted=True), names)),
        *(_chapter("SAN", _diagram(inventory)) if inventory else ()),
        *_details(report, names),
        *_chapter(layers.TITLE, _layers(report)),
        *(_chapter("Inventory", _inventory(inventory)) if inventory else ()),
        *_chapter("Passed checks", _passed(report)),
        *_chapter(outline.CANNOT_SEE, _list(outline.cannot_see(report, with_codes=False))),
        "</html>\n",
    ]
    return "\n".join(lines)


def _chapter(title: str, content: Iterable[str]) -> list[str]:
    lines = list(content)
    return [f"<h2>{_markup(title)}</h2>", *lines] if lines else []


def _verdict(report: AuditReportJson) -> Iterator[str]:
    for question, answer, summary, details in outline.answer_lines(report):
        yield f'<p class="answer {escape(answer)}"><b>{question}: {_plain(summary)}</b> {_plain(details)}</p>'
    verdict = f"<b>{_markup(outline.verdict(report))}</b> Examined: {_markup(outline.examined(report))}."
    yield f'<p class="verdict {escape(outline.verdict_of(report))}">{verdict}</p>'
    if blocking := outline.blocking_checks(report):
        yield f"<p>Not checked for the reboot of {_plain(report['strict']['node'])}:</p>"
        yield from _list(check["title"] for check in report["checks"] if check["code"] in blocking)


def _gaps(report: AuditReportJson) -> Iterator[str]:
    for gap in outline.gaps(report):
        yield f'<section class="not-checked"><h3><b>not checked</b><span>{_markup(gap.text)}</span></h3>'
        is_all = len(gap.checks) == len(report["checks"]) > 1
        titles = "All checks" if is_all else "".join(_list(check["title"] for check in gap.checks))
        yield _definitions(outline.gap_texts(gap, report), f"<dt>not proven</dt><dd>{titles}</dd>")
        yield "</section>"


def _layers(report: AuditReportJson) -> Iterator[str]:
    for stack in layers.stacks(report, _MAX_LISTED_LAYERS):
        yield f'<section class="{stack.label}"><h3><b>{stack.label.replace("-", " ")}</b><span>{_plain(stack.title)}</span></h3>'
        yield '<table class="layers">'
        for row in (*stack.rows, *[layers.Row("returns", stack.repeated, "as above", "")] * bool(stack.repeated)):
            evidence = _markup(". ".join(filter(None, (row.evidence, row.cure))))
            yield f'<tr class="{row.label}"><td>{row.label.replace("-", " ")}</td><td>{_plain(row.name)}</td><td>{evidence}</td></tr>'
        yield "</table></section>"


def _faults(report: AuditReportJson, faults: Iterable[outline.FindingSection], names: Mapping[str, str]) -> Iterator[str]:
    for fault in faults:
        yield f'<section class="{escape(fault.label)}">'
        yield f"<h3><b>{_markup(fault.label)}</b><span>{_markup(fault.title)}</span></h3>"
        if fault.problem is not None:
            luns = sorted(names[name] for name in fault.problem["ids"] if name in names)
            yield _definitions([*outline.problem_texts(fault.problem, report), *[("LUNs", ", ".join(luns))] * bool(luns)])
        for warning in fault.warnings if fault.problem is None else ():
            if not warning.get("is_repeat"):
                fold = warning.get("fold")
                yield _definitions([*outline.warning_texts(warning, fold), *_unnamed_luns(fold or warning, names)])
        yield "</section>"


def _definitions(texts: Iterable[tuple[str, str]], more_markup: str = "") -> str:
    entries = (f"<dt>{_plain(label)}</dt><dd>{_markup(text) if label in _AGENTS_TEXTS else _plain(text)}</dd>" for label, text in texts)
    return f"<dl>{''.join(entries)}{more_markup}</dl>"


def _unnamed_luns(place: AuditPlaceJson, names: Mapping[str, str]) -> Iterator[tuple[str, str]]:
    """Yield all LUNs of a place if `where` omits some, because a reader of the page cannot ask for them."""
    if place["luns"] and place.get("omits_luns", True):
        yield "LUNs", ", ".join(sorted(names.get(wwid, wwid) for wwid in place["luns"]))


def _details(report: AuditReportJson, names: Mapping[str, str]) -> Iterator[str]:
    """Yield the notes that describe a sound setup, with the times of failover first."""
    times, others = list[Sequence[str]](), list[Sequence[str]]()
    for check, note in outline.notes(report, detail=True):
        where = note["where"]
        if note["luns"] and note.get("is_uniform"):  # otherwise only `where` tells the LUNs of each node apart
            luns = abbreviate_list(sorted(names.get(wwid, wwid) for wwid in note["luns"]), _MAX_LISTED_LUNS)
            where = f"{luns} on {list_nodes(note['nodes'], len(report['nodes']), _MAX_LISTED_NODES)}"
        (times if check["code"] == _TIMES_CODE else others).append((where, note["text"]))
    yield from _chapter("Failover and outage times", _table(("LUNs", "Time"), times))
    yield from _chapter("Settings", _table(("Where", "Setting"), others))


def _diagram(inventory: AuditInventoryJson) -> Iterator[str]:
    if svg := san_svg(inventory["san"]):
        legend = "Each line links a host port to an array port. Solid: up. Dashed: paths are down. Dotted: unknown. Switches are not shown."
        yield f'<figure><div>{svg}</div><figcaption class="muted">{legend}</figcaption></figure>'


def _inventory(inventory: AuditInventoryJson) -> Iterator[str]:
    nodes = (
        (node["name"], node["multipath_tools"] or "-", node["maps"], node["paths"], node["sessions"], node["guests"])
        for node in inventory["nodes"]
    )
    yield from _table(("Node", "multipath-tools", "Maps", "Paths", "iSCSI sessions", "Running guests"), nodes)
    parts, arrays = inventory["san"]["parts"], []
    for array in (part for part in parts if part["kind"] == "array"):
        members = [part for part in parts if part["array"] == array["id"]]
        controllers = ", ".join(part["name"] for part in members if part["kind"] == "controller") or "unknown"
        arrays.append((array["name"], controllers, sum(part["kind"] == "array-port" for part in members), array["luns"], array["nodes"]))
    yield from _table(("Array", "Controllers", "Ports", "LUNs", "Nodes"), arrays, has_names=True)
    luns = []
    for lun in inventory["luns"]:
        name = "-" if lun["wwid"].endswith(lun["name"].lstrip("…")) else lun["name"]
        size = format_precise_size(lun["size_bytes"]) if lun["size_bytes"] else "-"
        luns.append((name, lun["wwid"], lun["model"] or "-", size, _paths(lun["paths"], len(inventory["nodes"]))))
    yield from _table(("LUN", "WWID", "Model", "Size", "Paths"), luns, has_names=True)


def _paths(by_node: Mapping[str, int], node_count: int) -> str:
    nodes = defaultdict(list)
    for node, count in by_node.items():
        nodes[count].append(node)
    return "; ".join(f"{count} on {list_nodes(names, node_count, _MAX_LISTED_NODES)}" for count, names in sorted(nodes.items()))


def _passed(report: AuditReportJson) -> Iterator[str]:
    yield from _table(("Check", "Examined"), ((check["title"], outline.extent(check)) for check in outline.passed(report)))
    if idle := [check["title"] for check in report["checks"] if outline.is_not_applicable(check)]:
        yield from ('<div class="muted"><h3>Not applicable, because there was nothing to examine</h3>', *_list(idle), "</div>")


def _table(header: Sequence[str], rows: Iterable[Sequence[object]], *, has_names: bool = False) -> Iterator[str]:
    show = _plain if has_names else _markup
    # A phone shows the cells below each other, and labels them with these titles. Two cells need none.
    starts = [f'<td title="{name}">' if len(header) > 2 else "<td>" for name in header]
    lines = ["<tr>" + "".join(f"{start}{show(str(cell))}</td>" for start, cell in zip(starts, row, strict=True)) + "</tr>" for row in rows]
    if lines:
        yield f"<table><thead><tr>{''.join(f'<th>{name}</th>' for name in header)}</tr></thead>"
        yield from (*lines, "</table>")


def _list(texts: Iterable[str]) -> list[str]:
    items = [f"<li>{_markup(text)}</li>" for text in texts]
    return ["<ul>", *items, "</ul>"] if items else []


def _plain(text: str) -> str:
    return escape(printable_line(text))


def _markup(text: str) -> str:
    return re.sub("`([^`]+)`", r"<code>\1</code>", _plain(text))
