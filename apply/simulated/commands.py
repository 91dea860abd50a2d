"""The simulated daemon's command language: parsing, permission checks and command handlers."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from os import getpid

from apply.simulated import listings
from apply.simulated.conf.text import LocalView, show_config
from apply.simulated.listings import Listing
from apply.simulated.maps import SimulatedMap
from apply.simulated.multipathd import SimulatedDaemon
from apply.simulated.scsi_commands import SCSI_READS, SCSI_WRITES, execute_scsi_command

OK = "ok\n"
FAIL = "fail\n"
DENIED = "permission deny: need to be root\n"
NO_REPLY = "\0"
"""The result of a command that the daemon leaves unanswered."""

COMMAND_REFERENCE = """\
 list|show paths
 list|show paths format $format
 list|show paths raw format $format
 list|show path $path
 list|show maps|multipaths
 list|show status
 list|show daemon
 list|show maps|multipaths status
 list|show maps|multipaths stats
 list|show maps|multipaths format $format
 list|show maps|multipaths raw format $format
 list|show maps|multipaths topology
 list|show topology
 list|show maps|multipaths json
 list|show map|multipath $map topology
 list|show map|multipath $map format $format
 list|show map|multipath $map raw format $format
 list|show map|multipath $map json
 list|show config local
 list|show config
 list|show blacklist
 list|show devices
 list|show wildcards
 reset maps|multipaths stats
 reset map|multipath $map stats
 add path $path
 remove|del path $path
 add map|multipath $map
 remove|del map|multipath $map
 remove|del maps|multipaths
 switch|switchgroup map|multipath $map group $group
 reconfigure
 reconfigure all
 suspend map|multipath $map
 resume map|multipath $map
 resize map|multipath $map
 reload map|multipath $map
 reset map|multipath $map
 reinstate path $path
 fail path $path
 disablequeueing map|multipath $map
 restorequeueing map|multipath $map
 disablequeueing maps|multipaths
 restorequeueing maps|multipaths
 quit|exit
 shutdown
 getprstatus map|multipath $map
 setprstatus map|multipath $map
 unsetprstatus map|multipath $map
 forcequeueing daemon
 restorequeueing daemon
 getprkey map|multipath $map
 setprkey map|multipath $map key $key
 unsetprkey map|multipath $map
 setmarginal path $path
 unsetmarginal path $path
 unsetmarginal map|multipath $map
"""
"""The help text that the daemon prints for an invalid command. The parser derives its words, synonyms and parameters from it."""

NOT_SIMULATED = frozenset({"list blacklist", "list devices", "list wildcards"})
"""Listings of the real daemon that the simulator treats as unknown commands."""


class ParseFailure(Enum):
    """The reason why a command could not be parsed, in the real daemon's wording."""

    UNKNOWN = "not found"
    NO_PARAMETER = "Missing argument"
    EMPTY = "Not enough memory"


@dataclass(frozen=True, slots=True)
class ParsedCommand:
    """A command in canonical words (`list maps raw format`), and its parameters keyed by the preceding word."""

    words: str
    parameters: Mapping[str, str]


def _build_vocabulary() -> tuple[Mapping[str, str], frozenset[str], frozenset[str]]:
    """Return the canonical form of each word, the words that take a parameter, and all valid commands."""
    words: dict[str, str] = {}
    parameter_words: set[str] = set()
    commands: set[str] = set()
    for line in COMMAND_REFERENCE.splitlines():
        command: list[str] = []
        for part in line.split():
            if part.startswith("$"):
                parameter_words.add(command[-1])
                continue
            names = part.split("|")
            words.update(dict.fromkeys(names, names[0]))
            command.append(names[0])
        commands.add(" ".join(command))
    return words, frozenset(parameter_words), frozenset(commands)


_WORDS, _PARAMETER_WORDS, _COMMANDS = _build_vocabulary()


def parse_command(command: str) -> ParsedCommand | ParseFailure | None:
    """Parse a command. Return None for an unknown verb followed by more words, to which the daemon replies with a bare `fail`."""
    parts = _split(command)
    if not parts:
        return ParseFailure.EMPTY
    words: list[str] = []
    parameters: dict[str, str] = {}
    expecting = ""
    for part in parts:
        if expecting:
            parameters[expecting] = part
            expecting = ""
            continue
        word = _lookup(part)
        if word is None:
            return None if not words and len(parts) > 1 else ParseFailure.UNKNOWN
        words.append(word)
        expecting = word if word in _PARAMETER_WORDS else ""
    if expecting:
        return ParseFailure.NO_PARAMETER
    joined = " ".join(words)
    return ParsedCommand(joined, parameters) if joined in _COMMANDS - NOT_SIMULATED else ParseFailure.UNKNOWN


def execute_command(daemon: SimulatedDaemon, command: str, *, root: bool) -> str:
    """Run one command and return the reply. All commands except listings require root."""
    if command.startswith((SCSI_READS, SCSI_WRITES)):
        daemon.refresh()
        return execute_scsi_command(daemon, command) if root or command.startswith(SCSI_READS) else DENIED
    request = parse_command(command)
    if request is None:
        return FAIL
    if isinstance(request, ParseFailure):
        return f"{command}: {request.value}\n{daemon.release.heading}\nCLI commands reference:\n{COMMAND_REFERENCE}"
    if not root and not request.words.startswith("list "):
        return DENIED
    daemon.refresh()
    handler = _HANDLERS.get(request.words)
    return handler(daemon, request.parameters) if handler else FAIL


def _split(command: str) -> Sequence[str]:
    """Split a command into words. A word in double quotes may contain spaces."""
    parts: list[str] = []
    for n, chunk in enumerate(command.strip("\r\n").split('"')):
        if n % 2:
            parts.append(chunk)
        else:
            parts += chunk.split()
    return parts


def _lookup(part: str) -> str | None:
    """Return the canonical form of a word or of an unambiguous prefix, or None if there is none."""
    if part in _WORDS:
        return _WORDS[part]
    matches = [word for word in _WORDS if part and word.startswith(part)]
    return _WORDS[matches[0]] if len(matches) == 1 else None


CommandHandler = Callable[[SimulatedDaemon, Mapping[str, str]], str]


def _listing(daemon: SimulatedDaemon) -> Listing:
    revision = daemon.release.shows_revision
    return Listing(list(daemon.maps.values()), list(daemon.paths.values()), daemon.config, daemon.now, shows_revision=revision)


def _empty_listing(daemon: SimulatedDaemon, *, raw: bool) -> str:
    if daemon.release.omits_empty_listings:
        return NO_REPLY if raw else ""
    return OK


def _list_maps(template: str | None = None, *, raw: bool = False) -> CommandHandler:
    return lambda d, p: _listing(d).maps_text(template or p["format"], raw=raw) or _empty_listing(d, raw=raw)


def _list_paths(template: str | None = None, *, raw: bool = False) -> CommandHandler:
    return lambda d, p: _listing(d).paths_text(template or p["format"], raw=raw) or _empty_listing(d, raw=raw)


def _with_map(show: Callable[[Listing, SimulatedMap, Mapping[str, str]], str]) -> CommandHandler:
    def handle(daemon: SimulatedDaemon, parameters: Mapping[str, str]) -> str:
        m = daemon.find_map(parameters["map"])
        return show(_listing(daemon), m, parameters) if m else FAIL

    return handle


def _ok_or_fail(action: Callable[[SimulatedDaemon, Mapping[str, str]], bool]) -> CommandHandler:
    return lambda d, p: OK if action(d, p) else FAIL


def _show_path(daemon: SimulatedDaemon, parameters: Mapping[str, str]) -> str:
    path = daemon.find_path(parameters["path"])
    return Listing([], [path], daemon.config, daemon.now).paths_text(listings.PATH_COLUMNS, raw=True) if path else FAIL


def _show_daemon(daemon: SimulatedDaemon, parameters: Mapping[str, str]) -> str:
    return f"pid {getpid()} {'configure' if daemon.reconfiguring else 'idle'}\n"


def _show_local(daemon: SimulatedDaemon, parameters: Mapping[str, str]) -> str:
    return show_config(daemon.config, LocalView([(m.wwid, m.name) for m in daemon.maps.values()], daemon.luns))


def _topology(daemon: SimulatedDaemon, parameters: Mapping[str, str]) -> str:
    return _listing(daemon).topology(daemon.maps.values()) or OK


def _register(m: SimulatedMap, *, registered: bool) -> str:
    m.registered = registered
    return OK


def _switch_group(daemon: SimulatedDaemon, parameters: Mapping[str, str]) -> bool:
    m, number = daemon.find_map(parameters["map"]), parameters["group"]
    if m is None or not number.isdecimal() or not 1 <= int(number) <= len(m.groups):
        return False
    m.active = int(number) - 1
    return True


def _reconfigure(daemon: SimulatedDaemon, parameters: Mapping[str, str]) -> str:
    daemon.request_reconfigure()
    return OK


def _remove_map(daemon: SimulatedDaemon, parameters: Mapping[str, str]) -> str:
    if daemon.remove_map(parameters["map"]):
        return OK
    return f"{FAIL}map or partition in use\n" if daemon.release.explains_busy_map and daemon.find_map(parameters["map"]) else FAIL


def _remove_path(daemon: SimulatedDaemon, parameters: Mapping[str, str]) -> str:
    daemon.remove_path(parameters["path"])
    return OK


_HANDLERS: Mapping[str, CommandHandler] = {
    "list paths": _list_paths(listings.PATH_COLUMNS),
    "list paths format": _list_paths(),
    "list paths raw format": _list_paths(raw=True),
    "list path": _show_path,
    "list maps": _list_maps(listings.MAP_COLUMNS),
    "list maps status": _list_maps(listings.MAP_STATUS),
    "list maps stats": _list_maps(listings.MAP_STATISTICS),
    "list maps format": _list_maps(),
    "list maps raw format": _list_maps(raw=True),
    "list maps topology": _topology,
    "list topology": _topology,
    "list maps json": lambda d, p: FAIL if d.pop_external_removal() else _listing(d).maps_json(),
    "list map topology": _with_map(lambda listing, m, p: listing.topology([m])),
    "list map format": _with_map(lambda listing, m, p: listing.map_text(m, p["format"], raw=False)),
    "list map raw format": _with_map(lambda listing, m, p: listing.map_text(m, p["format"], raw=True)),
    "list map json": _with_map(lambda listing, m, p: listing.map_json(m)),
    "list config": lambda d, p: show_config(d.config),
    "list config local": _show_local,
    "list status": lambda d, p: _listing(d).status(),
    "list daemon": _show_daemon,
    "reconfigure": _reconfigure,
    "reconfigure all": _reconfigure,
    "fail path": _ok_or_fail(lambda d, p: d.fail_path(p["path"])),
    "reinstate path": _ok_or_fail(lambda d, p: d.reinstate_path(p["path"])),
    "remove path": _remove_path,
    "add path": lambda d, p: d.add_path(p["path"]) + "\n",
    "add map": _ok_or_fail(lambda d, p: d.add_map(p["map"])),
    "remove map": _remove_map,
    "switch map group": _ok_or_fail(_switch_group),
    "reload map": _ok_or_fail(lambda d, p: d.reload_map(p["map"])),
    "resize map": _ok_or_fail(lambda d, p: d.resize_map(p["map"])),
    "disablequeueing map": _ok_or_fail(lambda d, p: d.set_queueing(p["map"], enabled=False)),
    "disablequeueing maps": _ok_or_fail(lambda d, p: d.set_queueing(None, enabled=False)),
    "restorequeueing map": _ok_or_fail(lambda d, p: d.set_queueing(p["map"], enabled=True)),
    "restorequeueing maps": _ok_or_fail(lambda d, p: d.set_queueing(None, enabled=True)),
    "getprstatus map": _with_map(lambda listing, m, p: "set\n" if m.registered else "unset\n"),
    "setprstatus map": _with_map(lambda listing, m, p: _register(m, registered=True)),
    "unsetprstatus map": _with_map(lambda listing, m, p: _register(m, registered=False)),
    "getprkey map": _with_map(lambda listing, m, p: "none\n"),
    "quit": lambda d, p: OK,
}
"""The handler of each command. Commands in the help text that have no handler are refused with `fail`."""
