"""The layers in the terminal and on the HTML page."""

from agent.cli.commands.audit.page import report_page
from agent.features.audit.layers.folding import layer_facts
from agent.features.audit.layers.model import Layer, fails, not_checked, returns
from apply.cells.audit.layers import Kind
from tests.agent.features.audit.reports import BY_CODE, SOUND, report_of, screen

SESSION = Layer(Kind.SESSION, "iqn.a", returns("its record logs in"))


def mount(name, verdict=returns("the boot starts it")):  # noqa: B008
    return Layer(Kind.MOUNT, name, verdict, [SESSION])


def report_with(*layers, accept=False):
    cells = [*SOUND, layer_facts(layers)]
    return report_of(BY_CODE["layer-not-persistent"], accept=accept, n1=cells, n2=cells)


def layer_lines(report):
    section = screen(report, verbose=True).partition("What a reboot must restore:\n")[2].partition("\n\n")[0]
    return [" ".join(line.split()) for line in section.splitlines()]


def test_equal_mounts_nodes_and_lower_layers_are_shown_once():
    report = report_with(mount("/a"), mount("/b"), mount("/<c>", fails("no-entry", "it has no entry", "Add one")))
    assert layer_lines(report) == [
        "fails mount /<c> on n1, n2",
        "fails mount /<c>: it has no entry",
        "returns iSCSI session iqn.a: its record logs in",
        "returns mount /a, /b on n1, n2",
        "returns mount /a, /b: the boot starts it",
        "returns as above: iSCSI session",
    ]
    page = report_page(report)
    assert page.count("its record logs in") == 1 and "it has no entry. Add one" in page and "<c>" not in page
    assert "its record logs in" not in screen(report)


def test_a_layer_that_does_not_return_is_shown_below_each_of_its_users():
    lower = Layer(Kind.UNKNOWN, "cache", not_checked("unknown-kind", "its kind is unknown", "Look"))
    users = [Layer(kind, "a", returns("it starts"), [lower]) for kind in (Kind.MOUNT, Kind.GUEST)]
    assert layer_lines(report_with(*users)).count("not checked device cache: its kind is unknown") == 2
    assert layer_lines(report_with(*users, accept=True))[0] == "accepted mount a on n1, n2"


def test_a_list_of_names_says_that_it_is_incomplete():
    assert layer_lines(report_with(*(mount(f"/{number}") for number in range(200))))[0] == "returns mount /0, /1, /2, /3 and more on n1, n2"
