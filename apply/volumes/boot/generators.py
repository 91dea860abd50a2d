"""The units that systemd's own generators make of fstab and crypttab (systemd.generator(7)).

No other generator runs, because some write below /run. The output goes into a temporary directory, and systemd is not reloaded.
"""

import os
from collections import defaultdict
from functools import partial
from pathlib import Path

from apply.host.confinement.runner import temporary_directory
from apply.host.kernel.files import read_or_empty
from apply.host.run_command import ProgramRunner
from apply.volumes.boot.entries import CRYPTTAB, FSTAB
from apply.volumes.boot.tools import Tools, host_path, run_tool
from apply.volumes.boot.units import GeneratedUnits, is_nulled
from store.codes.host import PROGRAM_FAILED
from store.errors import UnavailableError
from store.threads import run_in_thread

GENERATORS = {FSTAB: "systemd-fstab-generator", CRYPTTAB: "systemd-cryptsetup-generator"}
_DIRECTORIES = tuple(f"{prefix}/systemd/system-generators" for prefix in ("etc", "usr/local/lib", "usr/lib", "lib"))
"""In order of precedence."""
_ENVIRONMENT = {"SYSTEMD_LOG_TARGET": "null", "SYSTEMD_SYSFS_CHECK": "0"}
"""A generator would write to the kernel's log, and skip all devices if a sandbox has made /sys read-only."""
_DEVICE_TIMEOUT = "50-device-timeout.conf"
"""The drop-in that a generator makes of `x-systemd.device-timeout`. A device has no other file, so this becomes its text."""
_PROBE = "pathmeshprobe"
_PROBE_LINES = {FSTAB: f"/dev/{_PROBE} /{_PROBE} ext4 noauto 0 0\n", CRYPTTAB: f"{_PROBE} /dev/{_PROBE} none noauto\n"}


def generator_of(root: Path, table: str) -> Path | None:
    """Return the generator of `FSTAB` or `CRYPTTAB`, or None if it is missing or masked. This call blocks."""
    file = next((file for directory in _DIRECTORIES if (file := root / directory / GENERATORS[table]).exists()), None)
    return file if file is not None and not is_nulled(file) and file.stat().st_mode & 0o111 else None


async def generate_units(root: Path, tools: Tools, table: str) -> GeneratedUnits:
    """Return the units of `FSTAB` or `CRYPTTAB`. There are none without the file or its generator. Raises UnavailableError."""
    generator = await run_in_thread(generator_of, root, table)
    if generator is None or not await run_in_thread((root / table.lstrip("/")).exists):
        return GeneratedUnits()
    files = (table, host_path(root, generator))
    return await tools.ask(GENERATORS[table], partial(_run, root, generator, table), files=files)


async def _run(root: Path, generator: Path, table: str, programs: ProgramRunner) -> GeneratedUnits:
    """Return the units. As at boot, those of the other lines count even if the generator fails on one line."""
    async with temporary_directory(generator.name) as work:

        async def generate(source: Path, output: Path) -> tuple[int, GeneratedUnits]:
            environment = {**_ENVIRONMENT, f"SYSTEMD_{Path(table).name.upper()}": str(source)}
            answer = await run_tool(programs, str(generator), *[str(output)] * 3, environment=environment, directory=work)
            return answer.status, await run_in_thread(_read_units, output)

        source, output, has_lines = await run_in_thread(_prepare, root, table, work)
        status, units = await generate(source, output)
        if status or (has_lines and not units.texts):
            # The table is at fault only if the generator works on a sound one.
            status, of_probe = await generate(*await run_in_thread(_prepare_probe, table, work))
            if status or not any(_PROBE in unit for unit in of_probe.texts):
                raise UnavailableError(f"{generator.name} fails even on a correct line", code=PROGRAM_FAILED)
        return units


def _prepare_probe(table: str, work: Path) -> tuple[Path, Path]:
    """Return an input file with one correct line, and another output directory."""
    source, output = work / "probe", work / "probe-units"
    source.write_text(_PROBE_LINES[table])
    output.mkdir()
    return source, output


def _prepare(root: Path, table: str, work: Path) -> tuple[Path, Path, bool]:
    """Return the generator's input file, its output directory, and whether the input has a line that is no comment."""
    source, output = root / table.lstrip("/"), work / "units"
    output.mkdir()
    try:
        lines = source.read_bytes().splitlines(keepends=True)
    except OSError as error:
        raise UnavailableError(f"cannot read {table}: {error.strerror}", code=PROGRAM_FAILED) from None
    if table == CRYPTTAB:
        source = work / "crypttab"
        lines = [line for line in lines if not mounts_key_device(os.fsdecode(line))]
        source.write_bytes(b"".join(lines))
    return source, output, any(line.strip()[:1] not in (b"", b"#") for line in lines)


def mounts_key_device(line: str) -> bool:
    """Return whether a line of crypttab has its key or header on another device. The generator creates a directory in /run for that."""
    return any(":" in field for field in line.split()[2:])


def _read_units(output: Path) -> GeneratedUnits:
    texts, wants = {}, defaultdict[str, set[str]](set)
    for entry in output.iterdir():
        if entry.suffix in (".wants", ".requires"):
            wants[entry.stem].update(link.name for link in entry.iterdir())
        elif entry.name.endswith(".device.d") and (timeout := read_or_empty(entry / _DEVICE_TIMEOUT)):
            texts[entry.stem] = timeout
        elif entry.is_file():
            texts[entry.name] = read_or_empty(entry)
    return GeneratedUnits(texts, dict(wants))
