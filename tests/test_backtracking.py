"""Readers of text from users, peers and hosts, on long input on which a backtracking pattern takes quadratic time."""

import time
from contextlib import suppress

import pytest

from agent.cli.commands.events import _cursor
from agent.cli.explanations.manual_pages import with_installed_pages
from agent.cli.screens.matrix import _natural_key
from agent.cli.terminal.output import printable_line
from agent.cli.terminal.wrapping import wrap_line
from agent.cluster.diagnosis.path_text import label_paths
from agent.features.alerts.short_message import neutralize
from agent.features.incidents.query import guest_in_label
from apply.files.dracut import _ASSIGNMENT
from apply.host.scsi.scan_scope import _MANUAL_SCAN
from apply.multipathd.backports import parse_backports
from apply.multipathd.check_interval import parse_check_interval
from apply.multipathd.client import MultipathdError
from apply.multipathd.config_reply import read_config_reply
from apply.options.wwid import _ALIAS_OF_DEVICE

LENGTH = 60_000
MAX_CPU_SECONDS = 0.5
"""A linear reader needs milliseconds for this length, and a quadratic one seconds."""

READERS = {
    "guest filter": (guest_in_label, "vm", " ", "a\nb"),
    "guest filter with brackets": (guest_in_label, "vm a", " (", ""),
    "path labels": (lambda text: label_paths({}.get, text), "", "fc:", ""),
    "short alert": (neutralize, "", "!", ""),
    "printed line": (printable_line, "a", " ", "b"),
    "wrapped line": (lambda text: list(wrap_line(text, 80)), "a", " ", ""),
    "manual page": (with_installed_pages, "", "docs/", ""),
    "node order": (_natural_key, "", "0", "a"),
    "event cursor": (_cursor, "", " ", "a"),
    "alias": (_ALIAS_OF_DEVICE.fullmatch, "nvme", "0", "\n"),
    "dracut.conf": (_ASSIGNMENT.findall, "", "\n", ""),
    "iscsid.conf": (lambda text: _MANUAL_SCAN.search(text.encode()), "", "\n", ""),
    "configuration reply": (read_config_reply, "defaults {\n}\n", "blacklist {\n\tdevice {\n\t\tvendor x\n", ""),
    "blank reply": (read_config_reply, "", "\n", "x"),
    "check interval": (parse_check_interval, "", "\n", ""),
    "backports": (lambda text: parse_backports(text, (0, 8, 4)), "", "defaults {\n", ""),
}


@pytest.mark.parametrize(("read", "start", "repeated", "end"), READERS.values(), ids=READERS)
def test_long_text_is_read_in_linear_time(read, start, repeated, end):
    text = start + repeated * (LENGTH // len(repeated)) + end
    started = time.thread_time()
    with suppress(MultipathdError):
        read(text)
    assert time.thread_time() - started < MAX_CPU_SECONDS


@pytest.mark.parametrize(
    ("label", "guest"), [("VM 102 (db (old))", "102"), ("ct  7", "7"), ("guest web (a)", "web"), ("vm", "vm"), ("db (1", "db (1")]
)
def test_the_guest_in_a_label(label, guest):
    assert guest_in_label(label) == guest


@pytest.mark.parametrize("length", [7, 255, 256, 1000])
def test_a_mention_of_any_length_is_neutralized(length):
    assert "!" not in neutralize(f"!{'a' * length}>")
