"""Schema and parser of a node's settings: one TOML file that is read and validated once, at startup.

The dataclasses below define all settings. Each field has a default, a value type and a description. The reference documentation is
generated from the fields and the class docstrings. This module has few imports because the command line loads it too.
"""

import re
import socket
import tomllib
import unicodedata
from dataclasses import Field, dataclass, field, fields
from pathlib import Path
from typing import Any, NamedTuple, cast

from agent.settings.value_types import (
    MAIL_ADDRESS,
    WILDCARDS,
    AbsolutePath,
    BoolType,
    DaemonSocket,
    EndpointType,
    FileMode,
    IntRange,
    ListenAddress,
    LoopbackEndpoint,
    MailAddresses,
    Networks,
    OneOf,
    PathOrNone,
    PatternType,
    ServerEndpoint,
    SettingType,
    UrlOrFile,
    is_loopback,
)
from store.codes.files import SETTINGS_INVALID, SETTINGS_MISSING, SETTINGS_UNREADABLE
from store.errors import UnavailableError, UsageError
from store.limits import limit
from store.text_bounds import check_length, check_toml_nesting
from store.text_decoding import InvalidText, read_text

DEFAULT_PATH = Path("/etc/pathmesh/pathmesh.toml")

_NODE_NAME = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?")
_GROUP_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_.-]{0,31}")


def _default_name() -> str:
    """Return the short host name, converted to a valid node name, so that a node can run without a settings file."""
    short = re.sub(r"[^A-Za-z0-9-]", "-", socket.gethostname().partition(".")[0])[:63].strip("-")
    return short or "node"


def _metadata(kind: SettingType, *doc: str, shown: str = "", example: str = "") -> dict[str, Any]:
    """Build the metadata of a setting. If the default is not a literal, the reference prints `shown` instead, with `example` as a value."""
    return {"kind": kind, "doc": " ".join(doc), "shown": shown, "example": example}


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSettings:
    """Who this node is and where it keeps its own things."""

    name: str = field(
        default_factory=_default_name,
        metadata=_metadata(
            PatternType(_NODE_NAME, "letters, digits and '-', at most 63, with a letter or digit at both ends"),
            "The node's name in the cluster, proposed by `init` and `join`. It is fixed once the node is a member.",
            shown="the short host name",
            example="n1",
        ),
    )
    keys_dir: Path = field(
        default=Path("/etc/pathmesh/keys"),
        metadata=_metadata(AbsolutePath(), "The directory of this node's private keys (mode 0700, its files 0600)."),
    )
    state_dir: Path = field(
        default=Path("/var/lib/pathmesh"),
        metadata=_metadata(
            AbsolutePath(),
            "The directory of the database, its guard file, and the copies that apply keeps (mode 0700).",
        ),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class GossipSettings:
    """How this node talks with its peers."""

    listen: str = field(
        default="tcp://0.0.0.0:7946",
        metadata=_metadata(EndpointType("tcp://", wildcard=True), "Where the node accepts its peers."),
    )
    join_listen: str = field(
        default="tcp://0.0.0.0:7947",
        metadata=_metadata(EndpointType("tcp://", wildcard=True), "Where the node accepts joiners that bring a token it made."),
    )
    advertise: str | None = field(
        default=None,
        metadata=_metadata(
            EndpointType("tcp://", wildcard=False),
            "The address that peers connect to. Set it when the node has several networks or stands behind a relay.",
            shown="`gossip.listen`, with the node's own address in place of a wildcard",
            example="tcp://192.0.2.11:7946",
        ),
    )
    join_advertise: str | None = field(
        default=None,
        metadata=_metadata(
            EndpointType("tcp://", wildcard=False),
            "The join address that is written into tokens.",
            shown="`gossip.join_listen`, with the node's own address in place of a wildcard",
            example="tcp://192.0.2.11:7947",
        ),
    )
    pull_interval_ms: int = field(
        default=1000,
        metadata=_metadata(
            IntRange(100, 60_000),
            "How often one peer is asked for what was missed, in milliseconds.",
            "Lower heals gaps sooner and costs traffic; changes are pushed at once either way.",
        ),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ApiSettings:
    """The local socket that the command line and scripts use."""

    socket: Path = field(
        default=Path("/run/pathmesh/pathmesh.sock"),
        metadata=_metadata(AbsolutePath(for_socket=True), "The unix socket of the HTTP API."),
    )
    group: str = field(
        default="pathmesh",
        metadata=_metadata(
            PatternType(_GROUP_NAME, "the name of a system group"),
            "The group that owns the socket: its members may read.",
        ),
    )
    admin_group: str = field(
        default="pathmesh-admin",
        metadata=_metadata(PatternType(_GROUP_NAME, "the name of a system group"), "The group whose members may write, besides root."),
    )
    mode: int = field(default=0o660, metadata=_metadata(FileMode(), "The permission bits of the socket."))


@dataclass(frozen=True, slots=True, kw_only=True)
class WebSettings:
    """The web page, and the same API on TCP, behind a login."""

    listen: str | None = field(
        default=None,
        metadata=_metadata(
            LoopbackEndpoint(),
            "Where the web page and the API are served; `pathmesh web-login` prints a link into it.",
            "Only root can take a port below 1024. From elsewhere it is reached through a tunnel: `ssh -L 7980:127.0.0.1:480 NODE`.",
            shown="off",
            example="127.0.0.1:480",
        ),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class MetricsSettings:
    """Metrics for Prometheus."""

    listen: str | None = field(
        default=None,
        metadata=_metadata(
            ListenAddress(),
            "Where `GET /metrics` is served, and nothing else. It has no login and no TLS: whoever reaches it reads the names of LUNs.",
            shown="off",
            example="192.0.2.11:7948",
        ),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class MultipathSettings:
    """How this node drives its own multipathd."""

    etc_dir: Path = field(
        default=Path("/etc/multipath"),
        metadata=_metadata(
            AbsolutePath(),
            "The directory of the allow-list `wwids`, and of `conf.d` with the drop-ins that Pathmesh writes.",
        ),
    )
    socket: str = field(
        default="@/org/kernel/linux/storage/multipathd",
        metadata=_metadata(DaemonSocket(), "The socket of multipathd; a leading `@` means an abstract one."),
    )
    program: Path = field(
        default=Path("/usr/sbin/multipathd"),
        metadata=_metadata(
            AbsolutePath(),
            "The daemon's program file.",
            "When the socket refuses, its absence tells `not-installed` from `daemon-down`.",
        ),
    )
    accept_renames: bool = field(
        default=False,
        metadata=_metadata(
            BoolType(),
            "Whether apply may take away names that multipathd gave to live maps. A name by which `/etc/fstab` mounts something stays.",
        ),
    )
    udev: str = field(
        default="auto",
        metadata=_metadata(
            OneOf("auto", "off"),
            "Whether udev is told of the paths of a LUN that was added to the allow-list,",
            "and whether the kernel's events bring about a poll at once.",
        ),
    )
    storage_tools: str = field(
        default="auto",
        metadata=_metadata(
            OneOf("auto", "off"),
            "Whether volume groups, mounts and iSCSI sessions are looked at, and LVM and open-iscsi used where that is asked for.",
            "Off where multipathd is a simulated one.",
        ),
    )
    chap_file: Path = field(
        default=Path("/etc/pathmesh/chap.toml"),
        metadata=_metadata(
            AbsolutePath(),
            "The file with this node's CHAP credentials for iSCSI targets, which only root may read.",
            "It is read at each login, and may be absent.",
        ),
    )
    iscsi_portals: tuple[str, ...] = field(
        default=(),
        metadata=_metadata(
            Networks(),
            "The networks in which this node logs in at any iSCSI portal that a storage names, also one that no admin allowed.",
        ),
    )
    flap_failures: int = field(
        default=3,
        metadata=_metadata(
            IntRange(2, 100),
            "How many failures of one path within ten minutes make it flapping, which degrades its LUN on this node.",
            "With 2, restarting a switch and then a controller already counts as flapping.",
        ),
    )
    poll_interval_ms: int = field(
        default=10_000,
        metadata=_metadata(
            IntRange(100, 3_600_000),
            "How often multipathd is asked for its maps when nothing has announced a change, in milliseconds.",
            "Lower shows a quiet loss sooner and costs the daemon work. From 1000 on, a poll may come up to half a second sooner.",
        ),
    )
    debounce_ms: int = field(
        default=2000,
        metadata=_metadata(
            IntRange(0, 60_000),
            "How long apply waits for further edits before it starts, in milliseconds.",
            "Higher means fewer reconfigures, lower a faster effect.",
        ),
    )
    reconfigure_timeout_seconds: int = field(
        default=60,
        metadata=_metadata(IntRange(1, 3600), "How long a reconfigure may take before it is shown as pending and polled, in seconds."),
    )
    query_timeout_ms: int = field(
        default=5000,
        metadata=_metadata(
            IntRange(100, 600_000),
            "How long multipathd may take to answer one question, in milliseconds.",
            "Below 4000 a daemon that is merely busy reads as `daemon-timeout`. The option `uxsock-timeout` raises it.",
        ),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ProxmoxSettings:
    """What is read of Proxmox VE, if it is on this host."""

    storage_cfg: Path | None = field(
        default=Path("/etc/pve/storage.cfg"),
        metadata=_metadata(
            PathOrNone(),
            'The file in which Proxmox VE has its storages. It is read, never written; `""` turns that off.',
            "The default is not read where `multipath.storage_tools` is off, for such a host is a simulated one.",
        ),
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertsSettings:
    """Whom this node tells when something is wrong: see [alerts](alerts.md)."""

    mail_to: tuple[str, ...] = field(default=(), metadata=_metadata(MailAddresses(), "Who gets alerts by mail."))
    mail_from: str | None = field(
        default=None,
        metadata=_metadata(
            PatternType(MAIL_ADDRESS, "a plain mail address"),
            "The sender of the mails.",
            shown="`pathmesh@` and the host's full name",
            example="pathmesh@example.org",
        ),
    )
    smtp: str = field(default="localhost:25", metadata=_metadata(ServerEndpoint(), "The server that takes the mails."))
    smtp_tls: str = field(
        default="auto",
        metadata=_metadata(
            OneOf("auto", "starttls", "tls", "off"),
            "How mails are encrypted on their way there. `auto` is `tls` on port 465, else `off` on the loopback and `starttls` elsewhere.",
        ),
    )
    smtp_user: str | None = field(
        default=None,
        metadata=_metadata(
            PatternType(re.compile("[!-~]+"), "a name in ASCII without blanks"), "Who logs in there.", shown="no login", example="pathmesh"
        ),
    )
    smtp_password_file: Path | None = field(
        default=None,
        metadata=_metadata(
            AbsolutePath(),
            "The file whose first line is that user's password (mode 0600). It is read at each try.",
            shown="none",
            example="/etc/pathmesh/smtp-password",
        ),
    )
    webhook: str | None = field(
        default=None,
        repr=False,
        metadata=_metadata(
            UrlOrFile(),
            "Where alerts are posted as JSON. A URL with a token in it belongs into a file of its own (mode 0600).",
            shown="none",
            example="/etc/pathmesh/webhook",
        ),
    )
    program: Path | None = field(
        default=None,
        metadata=_metadata(
            AbsolutePath(),
            "A program that gets each alert as JSON on its standard input.",
            shown="none",
            example="/usr/local/sbin/page-admin",
        ),
    )
    gather_seconds: int = field(
        default=120,
        metadata=_metadata(IntRange(1, 3600), "The minimum time between two messages, in seconds. A new error does not wait for it."),
    )
    remind_seconds: int = field(
        default=86_400, metadata=_metadata(IntRange(60, 31_536_000), "After how long a message that still holds is sent again, in seconds.")
    )
    grace_seconds: int = field(
        default=30, metadata=_metadata(IntRange(1, 3600), "How long an agent or a multipathd may be away before that is told, in seconds.")
    )

    @property
    def enabled(self) -> bool:
        """Whether any destination is configured."""
        return bool(self.mail_to or self.webhook or self.program)

    @property
    def encryption(self) -> str:
        """The value of `smtp_tls`, with `auto` resolved."""
        if self.smtp_tls != "auto":
            return self.smtp_tls
        return "tls" if self.smtp.endswith(":465") else "off" if is_loopback(self.smtp) else "starttls"


@dataclass(frozen=True, slots=True, kw_only=True)
class LogSettings:
    """What the agent logs, on standard error."""

    level: str = field(
        default="info",
        metadata=_metadata(OneOf("debug", "info", "warning", "error"), "The least severe level that is logged."),
    )
    format: str = field(default="console", metadata=_metadata(OneOf("console", "json"), "Lines for people, or one JSON object a line."))


@dataclass(frozen=True, slots=True, kw_only=True)
class Settings:
    """All settings of a node. `source` is the file they were read from, or None if there is no file."""

    node: NodeSettings = field(default_factory=NodeSettings)
    gossip: GossipSettings = field(default_factory=GossipSettings)
    api: ApiSettings = field(default_factory=ApiSettings)
    web: WebSettings = field(default_factory=WebSettings)
    metrics: MetricsSettings = field(default_factory=MetricsSettings)
    multipath: MultipathSettings = field(default_factory=MultipathSettings)
    proxmox: ProxmoxSettings = field(default_factory=ProxmoxSettings)
    alerts: AlertsSettings = field(default_factory=AlertsSettings)
    log: LogSettings = field(default_factory=LogSettings)
    source: Path | None = None

    @property
    def storage_cfg(self) -> Path | None:
        """The path of Proxmox VE's storage.cfg, or None if it must not be read. A simulated host ignores the default path."""
        simulated = self.multipath.storage_tools == "off"
        return None if simulated and self.proxmox == ProxmoxSettings() else self.proxmox.storage_cfg


SETTINGS_TABLES: dict[str, type[Any]] = {
    "node": NodeSettings,
    "gossip": GossipSettings,
    "api": ApiSettings,
    "web": WebSettings,
    "metrics": MetricsSettings,
    "multipath": MultipathSettings,
    "proxmox": ProxmoxSettings,
    "alerts": AlertsSettings,
    "log": LogSettings,
}


class SettingIssue(NamedTuple):
    """A validation error in a settings file. `key` is `table.name`, or empty if the error concerns the whole file."""

    key: str
    message: str
    hint: str = ""


_OCTAL_MODE = re.compile(r"^([ \t]*mode[ \t]*=[ \t]*)0o([0-7]{3})\b", re.MULTILINE)
"""A mode written as a TOML octal literal. It is quoted before parsing, because 0o670 would equal a mistaken decimal 440."""


def load_settings(path: Path | None = None) -> Settings:
    """Read the settings of this node.

    If `path` is None, read the default file, which may be absent. An explicit path must exist. Raise `UsageError` with the file and
    key of the first invalid setting, or `UnavailableError` if the file cannot be read.
    """
    settings, issues = check_settings(path)
    if issues:
        first = issues[0]
        more = f" (and {len(issues) - 1} more: pathmesh settings check)" if len(issues) > 1 else ""
        raise UsageError(f"{path or DEFAULT_PATH}: {_format_issue(first)}{more}", code=SETTINGS_INVALID, hint=first.hint)
    return settings


def check_settings(path: Path | None = None) -> tuple[Settings, list[SettingIssue]]:
    """Read the settings like `load_settings`, but return all issues instead of raising the first. An invalid setting keeps its default."""
    file = DEFAULT_PATH if path is None else path
    text = ""
    try:
        with file.open("rb") as stream:
            data = stream.read(limit("settings_file_bytes") + 1)
        check_length(data, limit("settings_file_bytes"))
        text = read_text(data)
        check_toml_nesting(text)
        document = tomllib.loads(_OCTAL_MODE.sub(r'\1"\2"', text))
    except FileNotFoundError:
        if path is None:
            return Settings(), []
        raise UnavailableError(f"{file}: no such settings file", code=SETTINGS_MISSING) from None
    except OSError as error:
        raise UnavailableError(f"{file}: {error.strerror}", code=SETTINGS_UNREADABLE) from None
    except InvalidText as error:
        return Settings(source=file), [SettingIssue("", str(issue), error.hint) for issue in error.issues]
    except tomllib.TOMLDecodeError as error:
        return Settings(source=file), [SettingIssue("", f"not valid TOML: {error}", _lookalike_hint(text, str(error)))]
    except ValueError:  # Python refuses to convert an integer with thousands of digits, and the parser reports no position
        line = max(enumerate(text.split("\n"), start=1), key=lambda row: sum(map(str.isdigit, row[1])))[0]
        return Settings(source=file), [SettingIssue("", f"line {line}: a number has too many digits")]
    return _parse_document(document, file)


def _lookalike_hint(text: str, message: str) -> str:
    """Return a hint if a syntax error is at a non-ASCII character, such as a typographic quote or space pasted from a web page."""
    position = re.search(r"line (\d+), column (\d+)", message)
    char = text.split("\n")[int(position[1]) - 1][int(position[2]) - 1 :][:1] if position else ""
    return "" if char.isascii() else f"there stands a {unicodedata.name(char, 'strange character').lower()}: type a plain quote or blank"


def _parse_document(document: dict[str, Any], file: Path) -> tuple[Settings, list[SettingIssue]]:
    issues: list[SettingIssue] = []
    tables: dict[str, Any] = {}
    for name, content in document.items():
        table = SETTINGS_TABLES.get(name)
        if table is None:
            message = f"unknown table or setting; there are {_bracketed(SETTINGS_TABLES)}"
            issues.append(SettingIssue(name, message, _suggestion(name, list(SETTINGS_TABLES))))
        elif not isinstance(content, dict):
            issues.append(SettingIssue(name, f"{_describe_value(name, content)} refused; expected a table, [{name}]"))
        else:
            tables[name] = _parse_table(name, table, content, issues)
    settings = Settings(**tables, source=file)
    issues.extend(_check_port_conflict(settings))
    issues.extend(_check_smtp_login(settings.alerts))
    return settings, issues


def _parse_table(name: str, table: type[Any], content: dict[str, Any], issues: list[SettingIssue]) -> object:
    settings_by_name = {setting.name: setting for setting in fields(table)}
    values: dict[str, object] = {}
    for key, value in content.items():
        setting = settings_by_name.get(key)
        if setting is None:
            message = f"unknown setting; [{name}] has {', '.join(settings_by_name)}"
            issues.append(SettingIssue(f"{name}.{key}", message, _suggestion(key, list(settings_by_name))))
            continue
        value_type = value_type_of(setting)
        try:
            values[key] = value_type.parse(value)
        except ValueError:
            hint = _suggestion(value, list(value_type.words)) if isinstance(value_type, OneOf) and isinstance(value, str) else ""
            issues.append(SettingIssue(f"{name}.{key}", f"{_describe_value(name, value)} refused; expected {value_type.expected}", hint))
    return table(**values)


def _check_port_conflict(settings: Settings) -> list[SettingIssue]:
    """Check the constraints between settings that are valid individually."""
    gossip = settings.gossip
    mesh_host, _, mesh_port = gossip.listen.removeprefix("tcp://").rpartition(":")
    join_host, _, join_port = gossip.join_listen.removeprefix("tcp://").rpartition(":")
    overlap = mesh_host == join_host or bool({mesh_host, join_host} & WILDCARDS)
    if mesh_port == join_port and overlap:
        message = f"{_quoted(gossip.join_listen)} refused: gossip.listen has this port already"
        return [SettingIssue("gossip.join_listen", message)]
    return []


def _check_smtp_login(alerts: AlertsSettings) -> list[SettingIssue]:
    """Check that the SMTP login is complete, and that the password does not cross the network unencrypted."""
    if (alerts.smtp_user is None) != (alerts.smtp_password_file is None):
        missing = "smtp_user" if alerts.smtp_user is None else "smtp_password_file"
        return [SettingIssue(f"alerts.{missing}", "not set; a login needs both smtp_user and smtp_password_file")]
    if alerts.smtp_user is not None and alerts.encryption == "off" and not is_loopback(alerts.smtp):
        return [SettingIssue("alerts.smtp_tls", "'off' refused: the password would cross the network in the clear", 'use "auto"')]
    return []


def _describe_value(table: str, value: object) -> str:
    """Describe an invalid value. Values in [alerts] are never quoted, because a secret may have been put in the wrong setting."""
    return "the value is" if table == "alerts" else _quoted(value)


def _format_issue(issue: SettingIssue) -> str:
    return f"{issue.key}: {issue.message}" if issue.key else issue.message


def _quoted(value: object) -> str:
    text = repr(value)
    return text if len(text) <= 80 else text[:77] + "..."


def _bracketed(names: dict[str, Any]) -> str:
    return ", ".join(f"[{name}]" for name in names)


def _suggestion(word: str, choices: list[str]) -> str:
    """Return a "did you mean" hint with the closest choice, or an empty string if no choice is close."""
    import difflib  # only needed for an invalid file

    matches = difflib.get_close_matches(word.replace("-", "_").lower(), choices, n=1)
    return f"did you mean {matches[0]!r}?" if matches else ""


def value_type_of(setting: "Field[Any]") -> SettingType:
    """Return the value type of a setting."""
    return cast(SettingType, setting.metadata["kind"])


def effective_settings(settings: Settings) -> dict[str, dict[str, str | int | bool | list[str] | None]]:
    """Return all settings as JSON values, grouped by table. Secrets are masked."""
    return {
        name: {setting.name: _to_json_value(_masked_value(getattr(settings, name), setting)) for setting in fields(table)}
        for name, table in SETTINGS_TABLES.items()
    }


def _masked_value(table: object, setting: "Field[Any]") -> object:
    value = getattr(table, setting.name)
    return value if setting.repr or value is None else "(hidden)"


def _to_json_value(value: object) -> str | int | bool | list[str] | None:
    if isinstance(value, tuple):
        return list(value)
    return value if value is None or isinstance(value, bool | int) else str(value)
