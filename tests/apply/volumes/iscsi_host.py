"""A fake of open-iscsi 2.1.8, with its record files and with targets that require CHAP.

It shares no code with the product. Like iscsid, it sends a target the credentials in that target's record.
"""

from pathlib import Path

from apply.host.run_command import ProgramOutput

AUTH = "node.session.auth."
DISCOVERY = "discovery.sendtargets."


class IscsiHost:
    """A host with its files under `root`. It also acts as the host's `ProgramRunner`, without running any program."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self.calls: list[str] = []
        """The arguments of each call. On a real host, every user can see them."""
        self.shown: list[tuple[str, str, tuple[str, ...]]] = []
        """For each login: the target, the portal, and the user, password and mutual credentials that were sent."""
        self._wanted: dict[tuple[str, str], tuple[str, ...]] = {}

    def target(self, name: str, portal: str, *chap: str) -> None:
        """Add a target at a portal that requires a user, a password and optionally mutual credentials."""
        self._wanted[name, portal] = (*chap, *[""] * (4 - len(chap)))

    def record(self, name: str, portal: str) -> Path:
        """Return the path of the record that `--op new` creates."""
        return self.root / "etc/iscsi/nodes" / name / _file_name(portal)

    async def has(self, name: str) -> bool:
        return name == "iscsiadm"

    async def run(self, *argv: str, seconds: float) -> ProgramOutput:
        return await self.run_modifying(*argv, seconds=seconds)

    async def run_modifying(self, *argv: str, seconds: float) -> ProgramOutput:
        assert argv[0] == "iscsiadm" and seconds
        self.calls.append(" ".join(argv))
        words = [word for word in argv[1:] if word != "--login"]
        options = dict(zip(words[::2], words[1::2], strict=True))
        if options["--mode"] == "discoverydb":
            return self._discovery(options)
        return self._log_in(options) if "--login" in argv else self._node(options)

    async def wait_for_readers(self, seconds: float) -> frozenset[int]:
        return frozenset()

    def _discovery(self, options: dict[str, str]) -> ProgramOutput:
        assert options["--op"] == "new" and options["--type"] == "sendtargets"
        record = self.root / "etc/iscsi/send_targets" / _file_name(options["--portal"]) / "st_config"
        _write(record, {"discovery.startup": "manual", f"{DISCOVERY}auth.authmethod": "None", f"{DISCOVERY}use_discoveryd": "Yes"})
        return ProgramOutput(0, "", "")

    def _node(self, options: dict[str, str]) -> ProgramOutput:
        name, record = options["--targetname"], self.record(options["--targetname"], options["--portal"])
        if options.get("--op") == "new":
            content = {"node.name": name, "node.startup": "manual", "iface.iscsi_ifacename": options["--interface"]}
            _write(record, content | {f"{AUTH}authmethod": "None", "node.session.scan": "auto"})
        elif not record.exists() or values(record)["iface.iscsi_ifacename"] != options["--interface"]:
            return ProgramOutput(21, "", "iscsiadm: No records found")
        shown = (f"{key} = {'********' if 'password' in key else value}\n" for key, value in values(record).items())
        return ProgramOutput(0, "".join(shown), "")

    def _log_in(self, options: dict[str, str]) -> ProgramOutput:
        name, portal = options["--targetname"], options["--portal"]
        found = values(self.record(name, portal))
        keys = ("username", "password", "username_in", "password_in") if found[f"{AUTH}authmethod"] == "CHAP" else ("",) * 4
        chap = tuple(found.get(f"{AUTH}{key}", "") for key in keys)
        self.shown.append((name, portal, chap))
        wanted = self._wanted.get((name, portal))
        if wanted is None or wanted[:2] != chap[:2]:
            return ProgramOutput(24 if wanted else 8, "", "iscsiadm: Could not log into all portals")
        if chap[2] and chap[2:] != wanted[2:]:  # this time the host refuses the target
            return ProgramOutput(19, "", "iscsiadm: Could not log into all portals")
        self._session(name, portal)
        return ProgramOutput(0, "", "")

    def _session(self, name: str, portal: str) -> None:
        """Create the sysfs entries of a session."""
        number = len(self.shown)
        address, _, port = portal.rpartition(":")
        for directory, shown in (
            (f"iscsi_connection/connection{number}:0", {"persistent_address": address.strip("[]"), "persistent_port": port}),
            (f"iscsi_session/session{number}", {"targetname": name, "state": "LOGGED_IN"}),
        ):
            (self.root / "sys/class" / directory).mkdir(parents=True)
            for key, value in shown.items():
                (self.root / "sys/class" / directory / key).write_text(value)


def values(record: Path) -> dict[str, str]:
    """Parse a record as open-iscsi does (`idbm_recinfo_config`)."""
    found = {}
    for line in record.read_text().split("\n"):
        name, equals, value = line.strip().partition("=")
        if equals and not name.startswith("#"):
            found[name.strip()] = value.strip()
    return found


def _file_name(portal: str) -> str:
    address, _, port = portal.rpartition(":")
    return f"{address.strip('[]')},{port}"


def _write(record: Path, content: dict[str, str]) -> None:
    record.parent.mkdir(parents=True, exist_ok=True)
    record.write_text("# BEGIN RECORD 2.1.8\n" + "".join(f"{name} = {value}\n" for name, value in content.items()) + "# END RECORD\n")
    record.chmod(0o600)
