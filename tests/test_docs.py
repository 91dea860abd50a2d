"""Consistency of the documentation with the code: links, commands, settings and format versions."""

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from agent.cli.base import global_options
from agent.cli.root import root
from scripts.manual.pages import pages_with_commands, parse
from scripts.mkdocs_hooks import GitHubAnchors

ROOT = Path(__file__).parents[1]
DOCUMENTS = sorted(path for pattern in ("*.md", "docs/**/*.md", "packaging/**/*.md", "scripts/**/*.md") for path in ROOT.glob(pattern))
PACKAGE_GUIDES = sorted(
    path
    for package in ("agent", "apply", "gossip", "store")
    for path in ROOT.glob(f"{package}/**/__init__.py")
    if ".py`" in path.read_text()
)
"""The packages whose docstrings name files, such as those to edit for a change."""
_LINK = re.compile(r"\[[^\]]*\]\(([^)\s]+)\)")


def prose(path: Path) -> str:
    """Return the text of a document without its code blocks."""
    return re.sub(r"^```.*?^```", "", path.read_text(), flags=re.MULTILINE | re.DOTALL)


def titles(path: Path) -> list[str]:
    """Return the text of all headings, without the targets of their links."""
    headings = re.findall(r"^#+ +(.*?)\s*$", prose(path), re.MULTILINE)
    return [re.sub(r"\[([^\]]*)\]\([^)]*\)", r"\1", heading) for heading in headings]


def anchors(path: Path) -> set[str]:
    """Return the anchors of all headings: lower case, with dashes for spaces and without other punctuation."""
    anchor_of = GitHubAnchors()
    return {anchor_of(title, "-") for title in titles(path)}


def broken(path: Path) -> list[str]:
    """Return the broken relative links of a document."""
    wrong = []
    for link in _LINK.findall(re.sub(r"`[^`]*`", "", prose(path))):
        target, _, anchor = link.partition("#")
        if re.match(r"[a-z]+:", target):
            continue
        file = (path.parent / target).resolve() if target else path
        if not file.exists() or (anchor and anchor not in anchors(file)):
            wrong.append(link)
    return wrong


@pytest.mark.parametrize("path", DOCUMENTS, ids=lambda path: str(path.relative_to(ROOT)))
def test_no_link_is_broken(path: Path) -> None:
    assert broken(path) == []


def test_broken_links_are_detected(tmp_path: Path) -> None:
    (tmp_path / "b.md").write_text("# A `name`, and more\n\n```\n# no heading\n```\n")
    document = tmp_path / "a.md"
    document.write_text(
        "## Here\n[x](b.md) [x](#here) [x](b.md#a-name-and-more) [x](https://y) `[x](no)` [x](no.md) [x](#no) [x](b.md#no-heading)"
    )
    assert broken(document) == ["no.md", "#no", "b.md#no-heading"]


def missing_pages(text: str) -> list[str]:
    """Return the pages and anchors that a text names as `docs/…` and that do not exist."""
    missing = []
    for match in re.finditer(r"\b(docs/[\w/-]+\.md)(?:#([\w-]+))?", text):
        page, anchor = ROOT / match[1], match[2]
        if not page.is_file() or (anchor and anchor not in anchors(page)):
            missing.append(match[0])
    return missing


def missing_sections(text: str) -> list[str]:
    """Return the titles that a text names as `"Title" in the manual` or `"Title" in docs/…`, and that no such heading has."""
    missing = []
    for title, page in re.findall(r'"([^"\\\n]+)\\?"\s+in\s+(?:the manual|(docs/[\w/-]+\.md))', text):
        pages = ROOT.glob(page or "docs/**/*.md")
        if not any(title in titles(path) for path in pages):
            missing.append(title)
    return missing


@pytest.mark.parametrize("folder", ["agent", "apply", "gossip", "store", "packaging"])
def test_the_program_and_the_package_name_only_existing_pages_and_sections(folder: str) -> None:
    files = [path for path in (ROOT / folder).rglob("*") if path.is_file() and path.suffix != ".pyc"]
    assert files
    texts = {str(path): path.read_text(errors="replace") for path in files}
    assert {name: missing for name, text in texts.items() if (missing := missing_pages(text) + missing_sections(text))} == {}


def test_a_missing_page_is_detected() -> None:
    text = "See docs/README.md#reference, docs/README.md#gone and /usr/share/doc/pathmesh/docs/how-to/gone.md."
    assert missing_pages(text) == ["docs/README.md#gone", "docs/how-to/gone.md"]


@pytest.mark.parametrize(
    ("text", "missing"),
    [
        ('Follow "Boot from SAN" in the manual', []),
        ('Follow "Boot from tape" in the manual', ["Boot from tape"]),
        (r'hint = "Follow \"Boot from tape\" in the manual"', ["Boot from tape"]),
        ('See "Boot from SAN" in docs/how-to/audit.md.', []),
        ('See "Boot from SAN" in docs/how-to/san.md.', ["Boot from SAN"]),
    ],
)
def test_a_missing_section_is_detected(text: str, missing: list[str]) -> None:
    assert missing_sections(text) == missing


def commands(text: str) -> Iterator[list[str]]:
    """Yield the words of every `pathmesh …` command in code blocks, with or without a prompt, and in inline code."""
    blocks = re.findall(r"^```\w*\n(.*?)^```", text, flags=re.MULTILINE | re.DOTALL)
    lines = [line for block in blocks for line in block.splitlines()]
    lines += re.findall(r"`([^`]+)`", re.sub(r"^```.*?^```", "", text, flags=re.MULTILINE | re.DOTALL))
    for line in lines:
        for part in re.split(r"&&|\|\||[;|]|\$\(|\{ ", re.sub(r"\s#\s.*", "", " ".join(line.split()))):
            if found := re.match(r"(?:\w*[$#] |/opt/pathmesh/bin/|xargs )?\s*pathmesh (.+)", part.strip()):
                try:
                    yield shlex.split(found[1].rstrip(")"))
                except ValueError:
                    yield found[1].split()


def unknown(words: list[str]) -> str:
    """Return the first subcommand or option that `pathmesh` does not have, or an empty string."""
    if words[:2] == ["demo", "on"]:
        return unknown(words[3:])
    everywhere = {name: option for option in [*global_options(environment=True), *root.params] for name in option.opts}
    command: click.Command = root
    context = click.Context(root, info_name="pathmesh", **root.context_settings)
    rest = iter(words)
    for word in rest:
        if word.startswith("-") and word != "-":
            name = word.partition("=")[0]
            own = {each: param for param in command.params for each in param.opts}
            if name not in own and name not in everywhere and name not in ("--help", "-h"):
                return name
            option = own.get(name) or everywhere.get(name)
            value_follows = isinstance(option, click.Option) and not option.is_flag and "=" not in word
            if isinstance(command, click.Group) and value_follows:
                next(rest, None)
        elif isinstance(command, click.Group) and re.fullmatch(r"[a-z][a-z-]*", word):
            child = command.get_command(context, word)
            if child is None:
                return word
            command, context = child, click.Context(child, context, word)
    return ""


@pytest.mark.parametrize("path", DOCUMENTS, ids=lambda path: str(path.relative_to(ROOT)))
def test_documented_commands_exist(path: Path) -> None:
    assert {" ".join(words): wrong for words in commands(path.read_text()) if (wrong := unknown(words))} == {}


def test_an_unknown_command_is_detected() -> None:
    block = "n1# pathmesh --json lun add X --alias a && pathmesh status --frob\n$ pathmesh init --name n1"
    text = f"Say `pathmesh lun frob X`.\n\n```\n{block}\n```\n"
    assert [unknown(words) for words in commands(text)] == ["", "--frob", "", "frob"]
    assert unknown(["demo", "on", "n2", "audit", "--frob"]) == "--frob"


def test_documented_settings_exist() -> None:
    known = set(re.findall(r"^\| `([a-z]+\.[a-z_]+)`", (ROOT / "docs/reference/settings.md").read_text(), re.MULTILINE))
    sections = "|".join({name.partition(".")[0] for name in known})
    named = {name for path in DOCUMENTS for name in re.findall(rf"`((?:{sections})\.[a-z_]+)(?: = [^`]*)?`", path.read_text())}
    assert len(named) > 10
    assert named - known <= {
        "multipath.cfg",
        "multipath.conf",
        "multipath.map",
        "multipath.apply",
        "node.py",
        "node.leading_login",
        "node.startup",
    }, "these others are no settings"


def test_formats_are_the_newest() -> None:
    """The table of stored formats lists the newest version of each format that has golden files."""
    page = (ROOT / "docs/internals/formats.md").read_text()
    table = dict(re.findall(r"^\| (\w+)[^|]*\| ([\d.]+) \| `[0-9a-f.`, ]+` \|$", page, re.MULTILINE))
    newest: dict[str, str] = {}
    for folder in sorted((ROOT / "tests/data/golden").glob("*-*")):
        kind, _, version = folder.name.partition("-")
        newest[kind] = max(newest.get(kind, ""), version, key=lambda text: [int(part) for part in text.split(".") if part])
    assert newest == {kind: table.get(kind) for kind in newest}


@pytest.mark.parametrize("path", DOCUMENTS + PACKAGE_GUIDES, ids=lambda path: str(path.relative_to(ROOT)))
def test_documented_files_exist(path: Path) -> None:
    named = re.findall(r"`(?:\./)?((?:agent|apply|docs|gossip|packaging|scripts|store|tests)/[\w./-]*)[^`]*`", path.read_text())
    assert [name for name in named if not (ROOT / name).exists()] == []


def test_architecture_names_every_folder() -> None:
    folders = {
        str(path.parent.relative_to(ROOT))
        for package in ("agent", "apply", "gossip", "store")
        for path in ROOT.glob(f"{package}/*/__init__.py")
    }
    assert len(folders) > 20
    assert {folder for folder in folders if f"`{folder}`" not in (ROOT / "docs/internals/architecture.md").read_text()} == set()


def changes_with_two_ids(text: str) -> list[str]:
    """Return the reasons of the changes that a page shows under another ID than the one that their command printed."""
    change_id = r"\b[0-9a-f]{8}:\d+\b"
    printed: dict[str, str] = {}
    inconsistent = []
    for step in parse(text):
        output = "\n".join(step.expected)
        reason = re.search(r'--reason "(.+?)"', step.command)
        written = re.search(rf"\(change ({change_id})", output)
        if reason and written:
            printed[reason[1]] = written[1]
        for shown_id, shown_reason in re.findall(rf'({change_id}) .*: "(.+?)"', output):
            if printed.get(shown_reason, shown_id) != shown_id:
                inconsistent.append(shown_reason)
    return inconsistent


@pytest.mark.parametrize("page", pages_with_commands())
def test_a_change_has_one_id_on_a_page(page: str) -> None:
    assert changes_with_two_ids((ROOT / page).read_text()) == []


@pytest.mark.parametrize(("shown_id", "reasons"), [("d492e83f:3", []), ("8c38352f:3", ["new"])])
def test_a_second_id_is_detected(shown_id: str, reasons: list[str]) -> None:
    write = '$ pathmesh lun add X --reason "new"\nchanged LUN X (change d492e83f:3, version 186b95ddf165)'
    read = f'$ pathmesh config rollout\nchange {shown_id}  root@n1, 2026-12-26T15:01:43Z: "new"'
    assert changes_with_two_ids(f"```console\n{write}\n{read}\n```\n") == reasons
