"""The schema of a node's settings file.

The dataclasses below define all settings. Each field has a default, a value type and a description. The reference documentation is
generated from the fields and the class docstrings. This module has few imports because the command line loads it too.
"""

import re
import socket
from dataclasses import Field, dataclass, field, fields, replace
from pathlib import Path
from typing import Any, cast

from agent.base.settings.value_types import (
    MAIL_ADDRESS,
    AbsolutePath,
    BoolType,
    DaemonSocket,
    EndpointType,
    FileMode,
    HttpsOrigin,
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

STANDALONE_FILE = "standalone"
"""The file in `Settings.simulated_root` by which the demo declares that its host shares no device with this machine."""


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
        "The node name that `init` and `join` use by default. You cannot change it after the node has joined a cluster.",
        default_text="the short host name",
        example="n1",
    )
    keys_dir: Path = _setting(
        Path("/etc/pathmesh/keys"), AbsolutePath(), "The directory for this node's private keys (mode 0700, files 0600)."
    )
    state_dir: Path = _setting(
        Path("/var/lib/pathmesh"),
        AbsolutePath(),
        "The directory for the database, its guard file, and the file copies that an apply saves (mode 0700).",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class GossipSettings:
    """Communication with other nodes."""

    listen: str = _setting(
        "tcp://0.0.0.0:7946", EndpointType("tcp://", wildcard=True), "The address on which the agent listens for other nodes."
    )
    join_listen: str = _setting(
        "tcp://0.0.0.0:7947",
        EndpointType("tcp://", wildcard=True),
        "The address on which the agent listens for nodes that join with one of its tokens.",
    )
    advertise: str | None = _setting(
        None,
        EndpointType("tcp://", wildcard=False),
        "The address that other nodes connect to. Set it if this node has several networks or is behind a relay.",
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
        "How often the agent asks another node for missed updates, in milliseconds.",
        "A lower value repairs gaps sooner but causes more traffic. Changes are always pushed immediately.",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class ApiSettings:
    """The local socket that the command line and scripts use."""

    socket: Path = _setting(Path("/run/pathmesh/pathmesh.sock"), AbsolutePath(for_socket=True), "The Unix socket of the HTTP API.")
    group: str = _setting(
        "pathmesh", PatternType(_GROUP_NAME, "the name of a system group"), "The group that owns the socket. Its users have read access."
    )
    admin_group: str = _setting(
        "pathmesh-admin",
        PatternType(_GROUP_NAME, "the name of a system group"),
        "The group whose users can make changes, in addition to root.",
    )
    mode: int = _setting(0o660, FileMode(), "The permission bits of the socket.")


@dataclass(frozen=True, slots=True, kw_only=True)
class WebSettings:
    """The web page and the API over TCP. Both require a login."""

    listen: str | None = _setting(
        None,
        LoopbackEndpoint(),
        "The address for the web page and the API. Run `pathmesh web-login` to get a login link.",
        "Use a port below 1024, which only root can bind. For remote access, use a tunnel: `ssh -L 7980:127.0.0.1:480 NODE`.",
        default_text="off",
        example="127.0.0.1:480",
    )
    public_url: str | None = _setting(
        None,
        HttpsOrigin(),
        "The address at which a TLS proxy on this node serves the web page. Login links use this address.",
        "The agent still listens only on `web.listen`, which you must also set.",
        default_text="none",
        example="https://pathmesh.example.org",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class MetricsSettings:
    """Metrics for Prometheus."""

    listen: str | None = _setting(
        None,
        ListenAddress(),
        "The address that serves only `GET /metrics`. There is no login and no TLS, so any client can read the names of your LUNs.",
        default_text="off",
        example="192.0.2.11:7948",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class MultipathSettings:
    """How the agent controls multipathd on this host."""

    mode: str | None = _setting(
        None,
        OneOf("manage", "monitor"),
        "Whether this node applies the configuration to its host (`manage`), or only checks its maps and changes nothing (`monitor`).",
        "No other node and no request can change the mode.",
        default_text="the mode in which the node last ran, or was set up",
        example="monitor",
    )
    etc_dir: Path = _setting(
        Path("/etc/multipath"),
        AbsolutePath(),
        "The directory that contains the allow-list `wwids` and the directory `conf.d`, where Pathmesh writes its drop-ins.",
    )
    socket: str = _setting(
        "@/org/kernel/linux/storage/multipathd", DaemonSocket(), "The socket of multipathd. A leading `@` specifies an abstract socket."
    )
    program: Path = _setting(
        Path("/usr/sbin/multipathd"),
        AbsolutePath(),
        "The path of the multipathd executable.",
        "If the socket refuses connections, the agent reports `daemon-down` if this file exists, and `not-installed` otherwise.",
    )
    accept_renames: bool = _setting(
        False,
        BoolType(),
        "Whether a take-over may rename maps that are in use, and unmanaged maps such as mpatha.",
        "A map still keeps its name while it is mounted or below an encrypted volume, or while the boot needs that name.",
    )
    find_multipaths: str | None = _setting(
        None,
        OneOf("strict", "host"),
        "Which LUNs get a map on this host. With `strict`, Pathmesh sets `find_multipaths strict`, so only LUNs in the allow-list get one.",
        "With `host`, the value in the host's own multipath files applies, as many storage plugins and CSI drivers require.",
        default_text="`host` if the host's files set `no` or `greedy` when Pathmesh first writes there, otherwise `strict`",
        example="host",
    )
    udev: str = _setting(
        "auto",
        OneOf("auto", "off"),
        "Whether udev is triggered for the paths of a LUN that was added to the allow-list,",
        "and whether kernel events trigger an immediate poll. Without events, each poll reads all devices.",
    )
    storage_tools: str = _setting(
        "auto",
        OneOf("auto", "off"),
        "Whether the agent monitors volume groups, mounts and iSCSI sessions, and runs LVM and open-iscsi commands when required.",
        "Use `off` with a simulated multipathd.",
    )
    chap_file: Path = _setting(
        Path("/etc/pathmesh/chap.toml"),
        AbsolutePath(),
        "The file with this node's CHAP credentials for iSCSI targets. It must be readable only by root.",
        "The file is optional, and is read at each login.",
    )
    iscsi_portals: tuple[str, ...] = _setting(
        (), Networks(), "Trusted networks. This node logs in to any configured iSCSI portal in these networks without an admin's approval."
    )
    mtu_probe: bool = _setting(
        True,
        BoolType(),
        "Whether the agent pings the peers of iSCSI sessions that use jumbo frames, to find paths that lose large frames.",
        "If this is off, such paths are reported as not checked.",
    )
    flap_failures: int = _setting(
        3,
        IntRange(2, 100),
        "The number of failures within ten minutes at which a path counts as flapping. Its LUN is then degraded on this node.",
        "With 2, restarting a switch and then a controller already counts as flapping.",
    )
    poll_interval_ms: int = _setting(
        10_000,
        IntRange(100, 3_600_000),
        "How often the agent polls multipathd if no event has reported a change, in milliseconds.",
        "A lower value detects unreported failures sooner but increases the load on multipathd.",
        "After a slow poll, the agent waits at least four times the poll's duration, up to twice the query timeout.",
        "With 1000 or more, a poll can start up to half a second early.",
    )
    debounce_ms: int = _setting(
        2000,
        IntRange(0, 60_000),
        "How long the agent waits for further changes before it starts an apply, in milliseconds.",
        "A higher value reconfigures multipathd less often. A lower value applies changes sooner.",
    )
    reconfigure_timeout_seconds: int = _setting(
        60,
        IntRange(1, 3600),
        "How long to wait for multipathd to reconfigure, in seconds. After that, the apply is shown as pending and the agent polls.",
    )
    query_timeout_ms: int = _setting(
        5000,
        IntRange(100, 600_000),
        "The timeout for one query to multipathd, in milliseconds.",
        "Below 4000, a busy multipathd is reported as `daemon-timeout`. The option `uxsock-timeout` increases this timeout.",
    )

    @property
    def monitor_only(self) -> bool:
        """Whether this node is in monitor mode, in which it must not change its host."""
        return self.mode == "monitor"


@dataclass(frozen=True, slots=True, kw_only=True)
class ProxmoxSettings:
    """The Proxmox VE data to read, if Proxmox VE is installed on this host."""

    storage_cfg: Path | None = _setting(
        Path("/etc/pve/storage.cfg"),
        PathOrNone(),
        'The storage configuration of Proxmox VE. Pathmesh reads this file but never writes it. Set `""` to disable reading.',
        "`multipath.cfg` is read from the same directory. "
        "The default file is ignored if `multipath.storage_tools` is `off`, which indicates a simulated host.",
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertsSettings:
    """The destinations of this node's alerts. See [Alerts](../how-to/alerts.md)."""

    mail_to: tuple[str, ...] = _setting((), MailAddresses(), "The mail addresses that receive alerts.")
    mail_from: str | None = _setting(
        None,
        PatternType(MAIL_ADDRESS, "a plain mail address"),
        "The sender address of alert mails.",
        default_text="`pathmesh@` and the host's full name",
        example="pathmesh@example.org",
    )
    smtp: str = _setting("localhost:25", ServerEndpoint(), "The SMTP server for alert mails.")
    smtp_tls: str = _setting(
        "auto",
        OneOf("auto", "starttls", "tls", "off"),
        "The encryption for SMTP. `auto` uses `tls` on port 465. On other ports, it uses `off` for loopback and `starttls` otherwise.",
    )
    smtp_user: str | None = _setting(
        None,
        PatternType(re.compile("[!-~]+"), "an ASCII name without spaces"),
        "The user name for the SMTP server.",
        default_text="no login",
        example="pathmesh",
    )
    smtp_password_file: Path | None = _setting(
        None,
        AbsolutePath(),
        "The file whose first line is the SMTP password (mode 0600). It is read at each delivery attempt.",
        default_text="none",
        example="/etc/pathmesh/smtp-password",
    )
    notify: Path | None = _setting(
        None,
        AbsolutePath(),
        "A file (mode 0600) with one Apprise URL per line, for chat and paging services. Apprise must be installed.",
        default_text="none",
        example="/etc/pathmesh/notify",
    )
    webhook: str | None = _setting(
        None,
        UrlOrFile(),
        "The URL to which alerts are posted as JSON. If the URL contains a token, save it in a file (mode 0600) and specify that file.",
        default_text="none",
        example="/etc/pathmesh/webhook",
        secret=True,
    )
    program: Path | None = _setting(
        None,
        AbsolutePath(),
        "A program that receives each alert as JSON on its standard input.",
        default_text="none",
        example="/usr/local/sbin/page-admin",
    )
    gather_seconds: int = _setting(
        120, IntRange(1, 3600), "The minimum time between two alerts, in seconds. A new error is sent without this delay."
    )
    remind_seconds: int = _setting(
        86_400, IntRange(60, 31_536_000), "How often an alert is repeated while its problems persist, in seconds."
    )
    grace_seconds: int = _setting(
        30, IntRange(1, 3600), "How long an agent or a multipathd may be unreachable before an alert, in seconds."
    )

    @property
    def enabled(self) -> bool:
        """Whether any destination is configured."""
        return bool(self.mail_to or self.notify or self.webhook or self.program)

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
    format: str = _setting("console", OneOf("console", "json"), "The log format: human-readable lines, or one JSON object per line.")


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

    def with_mode(self, mode: str | None) -> "Settings":
        """Return a copy with this value for `multipath.mode`."""
        return replace(self, multipath=replace(self.multipath, mode=mode))

    @property
    def storage_cfg(self) -> Path | None:
        """The path of Proxmox VE's storage.cfg, or None if it must not be read. A simulated host ignores the default path."""
        simulated = self.multipath.storage_tools == "off"
        return None if simulated and self.proxmox == ProxmoxSettings() else self.proxmox.storage_cfg

    @property
    def proxmox_dir(self) -> Path | None:
        """The directory with the configuration of Proxmox VE's guests, or None if it must not be read."""
        if self.simulated_root is not None:
            return self.simulated_root / "etc" / "pve"
        return self.storage_cfg.parent if self.storage_cfg is not None else None

    @property
    def simulated_root(self) -> Path | None:
        """The root directory of a simulated host, or None. The directory need not exist."""
        socket = self.multipath.socket
        return Path(f"{socket}.host") if self.multipath.storage_tools == "off" and not socket.startswith("@") else None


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
