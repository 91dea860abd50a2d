"""The locations of multipath's files, and of related files, on this host."""

import hashlib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from apply.files.friendly_names import parse_bindings
from apply.files.render import DROP_IN_NAMES
from apply.syntax.reader import Statement

DEFAULT_BINDINGS = "/etc/multipath/bindings"
"""The file in which multipathd stores its generated names, unless an older release is configured with another one."""
_MAX_FILE_BYTES = 2**20
"""Several times the size of a file with the maximum number of LUNs."""


@dataclass(frozen=True)
class HostPaths:
    """The paths on one host.

    `etc_dir` is multipath's directory (with `wwids` and `conf.d`) and `state_dir` is Pathmesh's. `mapper` and `sysfs` are provided
    by the kernel. `root` contains /etc/fstab and the other boot entries, and `machine_id` identifies the host.
    """

    etc_dir: Path
    state_dir: Path
    mapper: Path = Path("/dev/mapper")
    sysfs: Path = Path("/sys")
    root: Path = Path("/")
    machine_id: Path = Path("/etc/machine-id")

    @property
    def conf_dir(self) -> Path:
        """The directory of the drop-ins."""
        return self.etc_dir / "conf.d"

    @property
    def wwids(self) -> Path:
        """multipathd's allow-list."""
        return self.etc_dir / "wwids"

    @property
    def ownership_file(self) -> Path:
        """The ownership file, which records what Pathmesh wrote in case the node's database is lost."""
        return self.etc_dir / "pathmesh-written.json"

    @property
    def bindings(self) -> Path:
        """The file in which multipathd stores the friendly names that it generated."""
        return self.etc_dir / "bindings"

    @property
    def main_conf(self) -> Path:
        """The file that multipathd reads before the drop-ins: `/etc/multipath.conf` next to `/etc/multipath`."""
        return self.etc_dir.with_name(self.etc_dir.name + ".conf")

    @property
    def backup_dir(self) -> Path:
        """Copies of the drop-ins as they were last verified."""
        return self.state_dir / "dropins"

    def read_bindings(self) -> str:
        """Return the text of `bindings`, or "" if it cannot be read."""
        return read_or_empty(self.bindings)

    def bound_names(self, config: Statement) -> dict[str, str]:
        """Return the names that a multipathd with this configuration has generated, by WWID. Raises OSError."""
        configured = config.merged("defaults").get("bindings_file", "")
        file = self.bindings if configured in ("", DEFAULT_BINDINGS) else Path(configured)
        try:
            return parse_bindings(file.read_text("utf-8", "surrogateescape"))
        except FileNotFoundError:
            return {}

    def foreign_files(self) -> dict[str, str]:
        """Return the text, by path, of every foreign file that multipathd reads, in reading order."""
        return {str(path): read_or_empty(path) for path in (self.main_conf, *self._drop_ins()) if path.name not in DROP_IN_NAMES}

    def texts_with(self, managed: Mapping[str, str]) -> dict[str, str]:
        """Return the foreign files and these managed ones, which are given by name, by path and in reading order."""
        return in_reading_order(self.foreign_files(), self.conf_dir, managed)

    def read_all(self) -> tuple[dict[str, str], list[str]]:
        """Return the text, by path, of every file that multipathd reads, and a message for each one that cannot be read."""
        texts, errors = {}, []
        for path in (self.conf_dir, self.main_conf, *self._drop_ins()):
            try:
                if path == self.conf_dir:
                    next(path.iterdir(), None)  # `_drop_ins` ignores errors
                elif path.stat().st_size > _MAX_FILE_BYTES:
                    errors.append(f"{path} is too large")
                elif path.is_file():
                    texts[str(path)] = path.read_text("utf-8", "surrogateescape")
            except FileNotFoundError:
                continue
            except OSError as error:
                errors.append(f"cannot read {path}: {error.strerror}")
        return texts, errors

    def fingerprint(self) -> str:
        """Return a hash of all files that multipathd reads. While it is unchanged, rereading them would change nothing."""
        digest = hashlib.sha256()
        for path in (self.main_conf, *self._drop_ins()):
            digest.update(f"{path.name}\0{read_or_empty(path)}\0".encode("utf-8", "surrogateescape"))
        return digest.hexdigest()

    def _drop_ins(self) -> list[Path]:
        """Return the drop-ins as multipathd selects them: every name that ends in `.conf`, including hidden ones, in byte order."""
        try:
            return sorted(path for path in self.conf_dir.iterdir() if path.name.endswith(".conf"))
        except OSError:
            return []


def in_reading_order(foreign: Mapping[str, str], conf_dir: Path, managed: Mapping[str, str]) -> dict[str, str]:
    """Return the result of `foreign_files` together with these managed texts, which are given by name."""
    texts = {**foreign, **{str(conf_dir / name): text for name, text in managed.items()}}
    return {path: texts[path] for path in sorted(texts, key=lambda path: (Path(path).parent == conf_dir, path))}


def read_or_empty(path: Path, errors: str = "surrogateescape") -> str:
    """Return the text of a file, or "" if it cannot be read. `errors` is the handler for invalid UTF-8."""
    try:
        return path.read_text("utf-8", errors)
    except OSError:
        return ""
