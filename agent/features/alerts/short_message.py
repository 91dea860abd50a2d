"""The short form of an alert, for chat and paging services and for a webhook that refuses the full document.

These receivers interpret mentions and markup, each in its own dialect, and most dialects have no reliable escape. So the characters
that can start a mention or markup are replaced by similar ones that no service interprets.
"""

import re
from collections.abc import Iterator

from agent.cluster.diagnosis.grouped.text import impact_lines
from agent.features.alerts.message import GENERAL_HINT, AlertMessage
from agent.features.alerts.remarks import remarks
from store.codes.hints import commands_in
from store.errors import abbreviate_list, amount
from store.shell import shell_command
from store.text_decoding import blank_unprintable

MAX_BODY_BYTES = 880
"""With the title, this fits the 1,000 characters that Apprise allows for Teams and the 1,024 of PagerDuty."""
_MAX_PARAGRAPH_BYTES = 260
_MAX_LISTED_NAMES = 3
_SEPARATOR = "\n\n"
"""Markdown renderers ignore a single line break."""
_LOOKALIKES = str.maketrans("@#<*~|\\`", '＠＃‹∗∼¦∖"')
_IN_CONTEXT = (
    (re.compile(r"(?<![^\W_])_|_(?![^\W_])"), "＿"),  # a single underscore inside a word is not emphasis
    (re.compile(r"\](?=[(\[:])"), "］"),
    (re.compile(r"&(?=\w+;)"), "＆"),
    # The end of a very long word is not searched for the `>`, because each `!` in it would repeat that search.
    (re.compile(r"!(?=[^\s>]{256}|[^\s>]{0,255}+>)"), "！"),  # Apprise 1.9.3 completes `!channel>` to Slack's `<!channel>`
    (re.compile(r"=\?"), "=？"),  # starts an encoded word (RFC 2047) if a service puts the text into a header
    (re.compile(r"://"), ":∕∕"),
    (re.compile(r"^\s*>"), "›"),
)


def neutralize(text: str) -> str:
    """Return the text as one line without mentions, links or markup."""
    text = blank_unprintable(text).translate(_LOOKALIKES)
    for pattern, replacement in _IN_CONTEXT:
        text = pattern.sub(replacement, text)
    return text


def short_title(message: AlertMessage) -> str:
    """Return the subject, which states the severity."""
    return neutralize(message["subject"])


def short_body(message: AlertMessage) -> str:
    """Return the most urgent problems in at most `MAX_BODY_BYTES` bytes, and the number of the omitted problems."""
    paragraphs = [_paragraph(text) for text in _introduction(message)]
    footer = _paragraph(f"Sent by {message['node']}. Run `pathmesh status` for details.")
    problems = _problems(message)
    total = len(problems) + message["more_problems"]

    def body(listed: list[str], count: int) -> str:
        omitted = [f"Not shown: {amount(total - count, 'problem')}."] if count < total else []
        return _SEPARATOR.join([*listed, *omitted, footer])

    for remark in map(_paragraph, remarks(message, max_luns=1)):
        if len(body([*paragraphs, remark], 0).encode()) <= MAX_BODY_BYTES:
            paragraphs.append(remark)
    shown = 0
    for description, *details in problems:
        if len(body([*paragraphs, description], shown + 1).encode()) > MAX_BODY_BYTES:
            break
        paragraphs.append(description)
        shown += 1
        for detail in details:
            if len(body([*paragraphs, detail], shown).encode()) <= MAX_BODY_BYTES:
                paragraphs.append(detail)
    return body(paragraphs, shown)


def short_document(message: AlertMessage) -> AlertMessage:
    """Return the JSON document with the short text and without the details. The text comes first, for receivers that show raw JSON."""
    texts = {"subject": short_title(message), "text": short_body(message) + "\n", "short": True}
    names = {key: message[key][:_MAX_LISTED_NAMES] for key in ("cut_off_from", "maintenance", "parts_in_maintenance")}
    counts = {f"more_{key}": message[f"more_{key}"] + len(message[key]) for key in ("problems", "luns", "findings")}
    return texts | message | texts | names | counts | {key: [] for key in ("problems", "causes", "luns", "findings", "passed")}


def _introduction(message: AlertMessage) -> Iterator[str]:
    if message["kind"] != "problem":  # the title already says that there is a problem
        yield message["opening"]
    if unreachable := abbreviate_list(message["cut_off_from"], _MAX_LISTED_NAMES):
        yield f"{message['node']} cannot reach {unreachable}, so the status of the LUNs there is unknown."


def _problems(message: AlertMessage) -> list[list[str]]:
    """Return the paragraphs of each problem, most urgent problem first. All but the first paragraph of a problem are optional."""
    problems = []
    for index, problem in enumerate(message["problems"]):
        fewest = _fewest_paths(message) if index == 0 and problem["cause"] else ""
        description = f"{problem['severity'].capitalize()} {problem['id']}: {problem['message']}"
        problems.append([description, fewest, ". ".join(impact_lines(problem, _MAX_LISTED_NAMES)), _hint(problem)])
    problems += [[f"Occurred and cleared: {item['message']}"] for item in message["passed"]]
    return [[_paragraph(text) for text in problem if text] for problem in problems]


def _fewest_paths(message: AlertMessage) -> str:
    """Return a text that names the most endangered LUNs, because a cause only counts them."""
    if not (luns := message["luns"]):
        return ""
    fewest = min(lun["usable"] for lun in luns)
    names = list(dict.fromkeys(lun["short_name"] for lun in luns if lun["usable"] == fewest))
    listed = abbreviate_list(names, _MAX_LISTED_NAMES)
    if message["more_luns"]:  # the list is incomplete, so a count would be too low
        listed = f"{', '.join(names[:_MAX_LISTED_NAMES])} and possibly others"
    return f"LUNs with {amount(fewest, 'usable path')}: {listed}"


def _hint(problem: AlertMessage) -> str:
    """Return the next step, or a pointer to it if it would be cut, or if a command in it would be altered and so not work when pasted."""
    text = f"Next step: {problem['hint'] or GENERAL_HINT}"
    is_whole = len(neutralize(text).encode()) <= _MAX_PARAGRAPH_BYTES
    if is_whole and all(neutralize(f"`{command}`") == f'"{command}"' for command in commands_in(text)):
        return text
    return f"Next step: Run `{shell_command('pathmesh', 'status', problem['id'])}`"


def _paragraph(text: str) -> str:
    data = neutralize(text).encode()
    return (
        data.decode() if len(data) <= _MAX_PARAGRAPH_BYTES else neutralize(data[: _MAX_PARAGRAPH_BYTES - 6].decode(errors="ignore") + "...")
    )
