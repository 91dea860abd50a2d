"""The audit's report as one HTML page, which loads nothing and has no script."""

import re
from collections.abc import Iterator
from datetime import UTC, datetime
from html import escape

from agent.cli.commands.audit.text import STATUS_ORDER, details, summary
from agent.cli.terminal.output import printable_line
from agent.responses.audit import AuditCheckJson, AuditReportJson

_STYLE = """
body { font: 15px/1.45 system-ui, sans-serif; max-width: 62rem; margin: 2rem auto; padding: 0 1rem; color: #1b1f24; background: #fff; }
section { border-left: 4px solid var(--colour); padding: 0.1rem 0.8rem; margin: 0.6rem 0; break-inside: avoid; overflow-wrap: anywhere; }
h2 { font-size: 1rem; font-weight: normal; margin: 0.2rem 0; }
h2 b { color: var(--colour); display: inline-block; width: 7.5rem; }
dl { display: grid; grid-template-columns: 7.5rem 1fr; margin: 0.5rem 0; }
dt, small { color: #57606a; }
dd { margin: 0; }
code { background: #eff1f3; padding: 0 0.2em; }
.warning { --colour: #9a4d00; } .not-checked { --colour: #57606a; } .accepted { --colour: #0a58ad; } .passed { --colour: #1a7332; }
"""


def report_page(report: AuditReportJson) -> str:
    """Return the page, with the warnings first."""
    nodes = ", ".join(report["nodes"])
    title = escape(f"Pathmesh audit of {report['cluster'] or nodes}")
    created = datetime.fromtimestamp(report["time"], UTC).strftime("%Y-%m-%d %H:%M UTC")
    checks = sorted(report["checks"], key=lambda check: STATUS_ORDER.index(check["status"]))
    lines = [
        '<!doctype html>\n<html lang="en">\n<meta charset="utf-8">',
        """<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'">""",
        '<meta name="viewport" content="width=device-width, initial-scale=1">',
        f"<title>{title}</title>\n<style>{_STYLE}</style>\n<h1>{title}</h1>",
        f"<p><b>{_markup(summary(report))}</b></p>",
        f"<p>Created on {created} by Pathmesh {_markup(report['version'])}. Nodes: {_markup(nodes)}.</p>",
        *(line for check in checks for line in _section(check)),
        "</html>\n",
    ]
    return "\n".join(lines)


def _section(check: AuditCheckJson) -> Iterator[str]:
    status, expected = escape(check["status"]), "Expected: " if check["warnings"] else ""
    yield f'<section class="{status}">'
    yield f"<h2><b>{status.replace('-', ' ')}</b>{expected}{_markup(check['title'])} <small>{_markup(check['code'])}</small></h2>"
    for texts in details(check, with_ids=False):
        yield f"<dl>{''.join(f'<dt>{label}</dt><dd>{_markup(text)}</dd>' for label, text in texts)}</dl>"
    if luns := sorted({lun for warning in check["warnings"] for lun in warning["luns"]}):
        yield f"<details><summary>WWIDs</summary>{'<br>'.join(map(_markup, luns))}</details>"
    yield "</section>"


def _markup(text: str) -> str:
    return re.sub("`([^`]+)`", r"<code>\1</code>", escape(printable_line(text)))
