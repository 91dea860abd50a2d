"""Insertion of new settings into a node's settings file, preserving the existing text."""

import contextlib
import os
import re
import stat
import tomllib
from collections.abc import Iterator, Mapping
from pathlib import Path

from store import atomic_file
from store.codes.node_lifecycle import SETTINGS_INVALID
from store.errors import UnavailableError


@contextlib.contextmanager
def adding_settings(path: Path, table: str, values: Mapping[str, str]) -> Iterator[None]:
    """Add `values`, which the file must not contain yet, to `table` if the `with` block succeeds.

    The new file is prepared first, so a file that cannot be changed raises `UnavailableError` before the block runs.
    """
    if not values:
        yield
        return
    file = path.resolve()
    lines = [f'{name} = "{value}"' for name, value in values.items()]

    def refusal(reason: str | None) -> UnavailableError:
        hint = f"Add {' and '.join(lines)} to the [{table}] table of the file yourself"
        return UnavailableError(f"{path} cannot be changed: {reason}", code=SETTINGS_INVALID, hint=hint)

    with contextlib.ExitStack() as cleanup:
        try:
            old_stat = file.stat() if file.exists() else None
            if old_stat and not stat.S_ISREG(old_stat.st_mode):
                raise refusal("it is not a regular file")
            text = _insert_lines(file.read_bytes().decode("utf-8-sig") if old_stat else "", table, lines)
            if not values.items() <= tomllib.loads(text).get(table, {}).items():
                raise ValueError
            atomic_file.make_directory(file.parent, 0o755)
            staged = atomic_file.prepare(file, text.encode(), stat.S_IMODE(old_stat.st_mode) if old_stat else 0o644)
            cleanup.callback(staged.unlink, missing_ok=True)
            if old_stat:
                os.chown(staged, old_stat.st_uid, old_stat.st_gid)
        except OSError as error:
            raise refusal(error.strerror) from None
        except ValueError:
            raise refusal(f"it is not UTF-8, or its {table} table is not written as [{table}]") from None
        yield
        try:
            staged.rename(file)
            atomic_file.sync_directory(file.parent)
        except OSError as error:
            raise refusal(f"{error.strerror} (all other steps were completed)") from None


def names_in_table(path: Path, table: str) -> set[str]:
    """Return the names that the file sets in `table`. A file that cannot be read sets none, and `adding_settings` reports its error."""
    try:
        text = path.read_text("utf-8-sig") if path.is_file() else ""
        return set(tomllib.loads(text).get(table, {}))
    except (OSError, ValueError):
        return set()


def _insert_lines(text: str, table: str, lines: list[str]) -> str:
    newline = "\r\n" if "\r\n" in text else "\n"
    if header := re.search(rf"^[ \t]*\[[ \t]*{table}[ \t]*\][^\r\n]*", text, re.MULTILINE):
        return newline.join([text[: header.end()], *lines]) + text[header.end() :]
    return newline.join([*([text] if text else []), f"[{table}]", *lines, ""])
