"""The schema of a node's settings file.

The dataclasses below define all settings. Each field has a default, a value type and a description. The reference documentation is
generated from the fields and the class docstrings. This module has few imports because the command line loads it too.
"""

import re
import socket
from dataclasses import Field, dataclass, field, fields
from pathlib import Path
from typing import Any, cast

from agent.settings.value_types import (
    MAIL_ADDRESS,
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

_NODE_NAME = re.compile(r"[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?")
_GROUP_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_.-]{0,31}")


def _default_name() -> str:
    """Return the short host name, converted to a valid node name, so that a node can run without a settings file."""
    short = re.sub(r"[^A-Za-z0-9-]", "-", socket.gethostname().partition(".")[0])[:63].strip("-")
    return short or "node"


def _setting(default: object, kind: SettingType, *doc: str, default_text: str = "", example: str = "", secret: bool = False) -> Any:
    """Define the dataclass field of a setting. `default` is a value, or a function that returns one.

    If the default is not a literal, the reference prints `default_text` instead, with `example` as a value. A `secret` is never displayed.
    """
    metadata = {"kind": kind, "doc": " ".join(doc), "default_text": default_text, "example": example}
    if callable(default):
        return field(default_factory=default, repr=not secret, metadata=metadata)
    return field(default=default, repr=not secret, metadata=metadata)


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeSettings:
    """The node's identity and the locations of its files."""

    name: str = _setting(
        _default_name,
        PatternType(_NODE_NAME, "letters, digits and '-', at most 63, with a letter or digit at both ends"),
        "The node's name in the cluster, proposed by `init` and `join`. It is fixed once the node is a member.",
        default_text="the short host name",
        example="n1",
    )
    keys_dir: Path = _setting(
        Path("/etc/pathmesh/keys"), AbsolutePath(), "The directory of this node's private keys (mode 0700, its files 0600)."
    )
    state_dir: Path = _setting(
        Path("/var/lib/pathmesh"),
        AbsolutePath(),
        "The directory of the database, its guard file, and the copies that apply keeps (mode 0700).",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class GossipSettings:
    """How this node talks with its peers."""

    listen: str = _setting("tcp://0.0.0.0:7946", EndpointType("tcp://", wildcard=True), "Where the node accepts its peers.")
    join_listen: str = _setting(
        "tcp://0.0.0.0:7947", EndpointType("tcp://", wildcard=True), "Where the node accepts joiners that bring a token it made."
    )
    advertise: str | None = _setting(
        None,
        EndpointType("tcp://", wildcard=False),
        "The address that peers connect to. Set it when the node has several networks or is behind a relay.",
        default_text="`gossip.listen`, with the node's own address in place of a wildcard",
        example="tcp://192.0.2.11:7946",
    )
    join_advertise: str | None = _setting(
        None,
        EndpointType("tcp://", wildcard=False),
        "The join address that is written into tokens.",
        default_text="`gossip.join_listen`, with the node's own address in place of a wildcard",
        example="tcp://192.0.2.11:7947",
    )
    pull_interval_ms: int = _setting(
        1000,
        IntRange(100, 60_000),
        "How often one peer is asked for what was missed, in milliseconds.",
        "A lower value repairs gaps sooner but causes more traffic. Changes are always pushed immediately.",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ApiSettings:
    """The local socket that the command line and scripts use."""

    socket: Path = _setting(Path("/run/pathmesh/pathmesh.sock"), AbsolutePath(for_socket=True), "The unix socket of the HTTP API.")
    group: str = _setting(
        "pathmesh", PatternType(_GROUP_NAME, "the name of a system group"), "The group that owns the socket: its members may read."
    )
    admin_group: str = _setting(
        "pathmesh-admin", PatternType(_GROUP_NAME, "the name of a system group"), "The group whose members may write, besides root."
    )
    mode: int = _setting(0o660, FileMode(), "The permission bits of the socket.")


@dataclass(frozen=True, slots=True, kw_only=True)
class WebSettings:
    """The web page, and the same API on TCP, behind a login."""

    listen: str | None = _setting(
        None,
        LoopbackEndpoint(),
        "Where the web page and the API are served; `pathmesh web-login` prints a link into it.",
        "Only root can take a port below 1024. From elsewhere it is reached through a tunnel: `ssh -L 7980:127.0.0.1:480 NODE`.",
        default_text="off",
        example="127.0.0.1:480",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class MetricsSettings:
    """Metrics for Prometheus."""

    listen: str | None = _setting(
        None,
        ListenAddress(),
        "Where `GET /metrics` is served, and nothing else. It has no login and no TLS: any client can read the names of LUNs.",
        default_text="off",
        example="192.0.2.11:7948",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class MultipathSettings:
    """How this node drives its own multipathd."""

    etc_dir: Path = _setting(
        Path("/etc/multipath"),
        AbsolutePath(),
        "The directory of the allow-list `wwids`, and of `conf.d` with the drop-ins that Pathmesh writes.",
    )
    socket: str = _setting(
        "@/org/kernel/linux/storage/multipathd", DaemonSocket(), "The socket of multipathd; a leading `@` means an abstract one."
    )
    program: Path = _setting(
        Path("/usr/sbin/multipathd"),
        AbsolutePath(),
        "The daemon's program file.",
        "If the socket refuses connections, this file distinguishes `not-installed` (absent) from `daemon-down`.",
    )
    accept_renames: bool = _setting(
        False,
        BoolType(),
        "Whether apply may take away names that multipathd gave to live maps. A name by which `/etc/fstab` mounts something stays.",
    )
    udev: str = _setting(
        "auto",
        OneOf("auto", "off"),
        "Whether udev is triggered for the paths of a LUN that was added to the allow-list,",
        "and whether kernel events trigger an immediate poll.",
    )
    storage_tools: str = _setting(
        "auto",
        OneOf("auto", "off"),
        "Whether volume groups, mounts and iSCSI sessions are looked at, and LVM and open-iscsi used where that is asked for.",
        "Off where multipathd is a simulated one.",
    )
    chap_file: Path = _setting(
        Path("/etc/pathmesh/chap.toml"),
        AbsolutePath(),
        "The file with this node's CHAP credentials for iSCSI targets, which only root may read.",
        "It is read at each login, and may be absent.",
    )
    iscsi_portals: tuple[str, ...] = _setting(
        (), Networks(), "The networks in which this node logs in at any iSCSI portal that a storage names, also one that no admin allowed."
    )
    flap_failures: int = _setting(
        3,
        IntRange(2, 100),
        "How many failures of one path within ten minutes make it flapping, which degrades its LUN on this node.",
        "With 2, restarting a switch and then a controller already counts as flapping.",
    )
    poll_interval_ms: int = _setting(
        10_000,
        IntRange(100, 3_600_000),
        "How often multipathd is asked for its maps when nothing has announced a change, in milliseconds.",
        "Lower shows a quiet loss sooner and costs the daemon work. From 1000 on, a poll may come up to half a second sooner.",
    )
    debounce_ms: int = _setting(
        2000,
        IntRange(0, 60_000),
        "How long apply waits for further edits before it starts, in milliseconds.",
        "Higher means fewer reconfigures, lower a faster effect.",
    )
    reconfigure_timeout_seconds: int = _setting(
        60, IntRange(1, 3600), "How long a reconfigure may take before it is shown as pending and polled, in seconds."
    )
    query_timeout_ms: int = _setting(
        5000,
        IntRange(100, 600_000),
        "How long multipathd may take to answer one question, in milliseconds.",
        "Below 4000 a daemon that is merely busy reads as `daemon-timeout`. The option `uxsock-timeout` raises it.",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ProxmoxSettings:
    """The Proxmox VE data to read, if Proxmox VE is installed on this host."""

    storage_cfg: Path | None = _setting(
        Path("/etc/pve/storage.cfg"),
        PathOrNone(),
        'The file in which Proxmox VE has its storages. It is read, never written; `""` turns that off.',
        "The default is not read where `multipath.storage_tools` is off, for such a host is a simulated one.",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertsSettings:
    """The receivers of this node's alerts: see [alerts](alerts.md)."""

    mail_to: tuple[str, ...] = _setting((), MailAddresses(), "Who gets alerts by mail.")
    mail_from: str | None = _setting(
        None,
        PatternType(MAIL_ADDRESS, "a plain mail address"),
        "The sender of the mails.",
        default_text="`pathmesh@` and the host's full name",
        example="pathmesh@example.org",
    )
    smtp: str = _setting("localhost:25", ServerEndpoint(), "The server that takes the mails.")
    smtp_tls: str = _setting(
        "auto",
        OneOf("auto", "starttls", "tls", "off"),
        "How mails are encrypted on their way there. `auto` is `tls` on port 465, else `off` on the loopback and `starttls` elsewhere.",
    )
    smtp_user: str | None = _setting(
        None,
        PatternType(re.compile("[!-~]+"), "a name in ASCII without blanks"),
        "Who logs in there.",
        default_text="no login",
        example="pathmesh",
    )
    smtp_password_file: Path | None = _setting(
        None,
        AbsolutePath(),
        "The file whose first line is that user's password (mode 0600). It is read at each try.",
        default_text="none",
        example="/etc/pathmesh/smtp-password",
    )
    webhook: str | None = _setting(
        None,
        UrlOrFile(),
        "Where alerts are posted as JSON. A URL with a token in it belongs into a file of its own (mode 0600).",
        default_text="none",
        example="/etc/pathmesh/webhook",
        secret=True,
    )
    program: Path | None = _setting(
        None,
        AbsolutePath(),
        "A program that gets each alert as JSON on its standard input.",
        default_text="none",
        example="/usr/local/sbin/page-admin",
    )
    gather_seconds: int = _setting(
        120, IntRange(1, 3600), "The minimum time between two messages, in seconds. A new error does not wait for it."
    )
    remind_seconds: int = _setting(86_400, IntRange(60, 31_536_000), "After how long a message that still holds is sent again, in seconds.")
    grace_seconds: int = _setting(
        30, IntRange(1, 3600), "How long an agent or a multipathd may be unreachable before an alert, in seconds."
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
    """The agent's log, which is written to standard error."""

    level: str = _setting("info", OneOf("debug", "info", "warning", "error"), "The least severe level that is logged.")
    format: str = _setting("console", OneOf("console", "json"), "Lines for people, or one JSON object a line.")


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
