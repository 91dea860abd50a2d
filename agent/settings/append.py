"""Adds settings to a node's file, and leaves what people wrote there as it is."""

import contextlib
import os
import re
import stat
import tomllib
from collections.abc import Iterator, Mapping
from pathlib import Path

from store import atomic_file
from store.codes.files import SETTINGS_INVALID
from store.errors import UnavailableError


@contextlib.contextmanager
def adding(path: Path, table: str, values: Mapping[str, str]) -> Iterator[None]:
    """Add values that the file does not have, if the block succeeds. Where that cannot be done, UnavailableError comes before the block."""
    if not values:
        yield
        return
    file = path.resolve()
    lines = [f'{name} = "{value}"' for name, value in values.items()]

    def refusal(why: str | None) -> UnavailableError:
        hint = f"write into its [{table}] yourself: {' and '.join(lines)}"
        return UnavailableError(f"{path} cannot be changed: {why}", code=SETTINGS_INVALID, hint=hint)

    with contextlib.ExitStack() as cleanup:
        try:
            before = file.stat() if file.exists() else None
            if before and not stat.S_ISREG(before.st_mode):
                raise refusal("it is no regular file")
            text = _with(file.read_bytes().decode("utf-8-sig") if before else "", table, lines)
            if not values.items() <= tomllib.loads(text).get(table, {}).items():
                raise ValueError
            atomic_file.make_directory(file.parent, 0o755)
            waiting = atomic_file.prepare(file, text.encode(), stat.S_IMODE(before.st_mode) if before else 0o644)
            cleanup.callback(waiting.unlink, missing_ok=True)
            if before:
                os.chown(waiting, before.st_uid, before.st_gid)
        except OSError as error:
            raise refusal(error.strerror) from None
        except ValueError:
            raise refusal(f"it is not UTF-8, or has its table {table} in another form than [{table}]") from None
        yield
        try:
            waiting.rename(file)
            atomic_file.sync_directory(file.parent)
        except OSError as error:
            raise refusal(f"{error.strerror}; all else is done") from None


def _with(text: str, table: str, lines: list[str]) -> str:
    end = "\r\n" if "\r\n" in text else "\n"
    if header := re.search(rf"^[ \t]*\[[ \t]*{table}[ \t]*\][^\r\n]*", text, re.MULTILINE):
        return end.join([text[: header.end()], *lines]) + text[header.end() :]
    return end.join([*([text] if text else []), f"[{table}]", *lines, ""])
