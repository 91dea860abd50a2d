"""Loading of a node's settings: one TOML file that is read and validated against the schema once, at startup."""

import re
import tomllib
import unicodedata
from dataclasses import fields
from pathlib import Path
from typing import Any

from agent.base.settings.schema import SETTINGS_TABLES, AlertsSettings, Settings, value_type_of
from agent.base.settings.value_types import WILDCARDS, OneOf, is_loopback
from store.codes.finding import Finding, finding_at
from store.codes.node_lifecycle import SETTINGS_INVALID, SETTINGS_MISSING, SETTINGS_UNREADABLE
from store.errors import UnavailableError, UsageError
from store.limits import limit
from store.text_bounds import check_length, check_toml_nesting
from store.text_decoding import InvalidText, read_settings_text

DEFAULT_PATH = Path("/etc/pathmesh/pathmesh.toml")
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
        message = f"{first.key}: {first.message}" if first.key else first.message
        more = f" (and {len(issues) - 1} more, see `pathmesh settings check`)" if len(issues) > 1 else ""
        raise UsageError(f"{path or DEFAULT_PATH}: {message}{more}", code=SETTINGS_INVALID, hint=first.hint)
    return settings


def load_socket_path(path: Path | None = None) -> Path:
    """Return the agent's socket. The agent may run with an earlier file, so only an error that leaves the socket in doubt is raised."""
    settings, issues = check_settings(path)
    keys = {issue.key for issue in issues}
    # Another file usually belongs to another agent, which must not be mistaken for the default one because of a misspelled key.
    is_other_file = path is not None and path != DEFAULT_PATH
    may_be_misspelled = any(key.startswith("api.") or key.partition(".")[0] not in SETTINGS_TABLES for key in keys)
    is_guess = is_other_file and may_be_misspelled and settings.api.socket == Settings().api.socket
    if is_guess or not keys.isdisjoint({"", "api", "api.socket"}):
        settings = load_settings(path)
    return settings.api.socket


def check_settings(path: Path | None = None) -> tuple[Settings, list[Finding]]:
    """Read the settings like `load_settings`, but return all errors. An invalid setting keeps its default."""
    file = DEFAULT_PATH if path is None else path
    text = ""
    try:
        with file.open("rb") as stream:
            data = stream.read(limit("settings_file_bytes") + 1)
        check_length(data, limit("settings_file_bytes"))
        text = read_settings_text(data)
        check_toml_nesting(text)
        document = tomllib.loads(_OCTAL_MODE.sub(r'\1"\2"', text))
    except FileNotFoundError:
        if path is None:
            return Settings(), []
        raise UnavailableError(f"{file}: no such settings file", code=SETTINGS_MISSING) from None
    except OSError as error:
        raise UnavailableError(f"{file}: {error.strerror}", code=SETTINGS_UNREADABLE) from None
    except InvalidText as error:
        return Settings(source=file), [_invalid("", str(issue), error.hint) for issue in error.issues]
    except tomllib.TOMLDecodeError as error:
        return Settings(source=file), [_invalid("", f"not valid TOML: {error}", _lookalike_hint(text, str(error)))]
    except ValueError:  # Python refuses to convert an integer with thousands of digits, and the parser reports no position
        line = max(enumerate(text.split("\n"), start=1), key=lambda row: sum(map(str.isdigit, row[1])))[0]
        return Settings(source=file), [_invalid("", f"line {line}: a number has too many digits")]
    return _parse_document(document, file)


def _invalid(key: str, message: str, hint: str = "") -> Finding:
    """Return an error. `key` is `table.name`, or empty if the error concerns the whole file."""
    return finding_at(SETTINGS_INVALID, key, message, hint=hint)


def _lookalike_hint(text: str, parser_output: str) -> str:
    """Return a hint if a syntax error is at a non-ASCII character, such as a typographic quote or space pasted from a web page."""
    position = re.search(r"line (\d+), column (\d+)", parser_output)
    char = text.split("\n")[int(position[1]) - 1][int(position[2]) - 1 :][:1] if position else ""
    return "" if char.isascii() else f"Replace the {unicodedata.name(char, 'non-ASCII character').lower()} with a plain quote or space"


def _parse_document(document: dict[str, Any], file: Path) -> tuple[Settings, list[Finding]]:
    issues: list[Finding] = []
    tables: dict[str, Any] = {}
    for name, content in document.items():
        table = SETTINGS_TABLES.get(name)
        if table is None:
            message = f"unknown table or setting; the tables are {', '.join(f'[{known}]' for known in SETTINGS_TABLES)}"
            issues.append(_invalid(name, message, _suggestion(name, list(SETTINGS_TABLES))))
        elif not isinstance(content, dict):
            issues.append(_invalid(name, f"{_describe_value(name, content)} is invalid; expected a table, [{name}]"))
        else:
            tables[name] = _parse_table(name, table, content, issues)
    settings = Settings(**tables, source=file)
    issues.extend(_check_port_conflict(settings))
    issues.extend(_check_smtp_login(settings.alerts))
    return settings, issues


def _parse_table(name: str, table: type[Any], content: dict[str, Any], issues: list[Finding]) -> object:
    settings_by_name = {setting.name: setting for setting in fields(table)}
    values: dict[str, object] = {}
    for key, value in content.items():
        setting = settings_by_name.get(key)
        if setting is None:
            message = f"unknown setting; [{name}] has {', '.join(settings_by_name)}"
            issues.append(_invalid(f"{name}.{key}", message, _suggestion(key, list(settings_by_name))))
            continue
        value_type = value_type_of(setting)
        try:
            values[key] = value_type.parse(value)
        except ValueError:
            hint = _suggestion(value, list(value_type.words)) if isinstance(value_type, OneOf) and isinstance(value, str) else ""
            issues.append(_invalid(f"{name}.{key}", f"{_describe_value(name, value)} is invalid; expected {value_type.expected}", hint))
    return table(**values)


def _check_port_conflict(settings: Settings) -> list[Finding]:
    """Check the constraints between settings that are valid individually."""
    gossip = settings.gossip
    mesh_host, _, mesh_port = gossip.listen.removeprefix("tcp://").rpartition(":")
    join_host, _, join_port = gossip.join_listen.removeprefix("tcp://").rpartition(":")
    overlap = mesh_host == join_host or bool({mesh_host, join_host} & WILDCARDS)
    if mesh_port == join_port and overlap:
        message = f"{_quoted(gossip.join_listen)} is invalid, because gossip.listen already uses this port"
        return [_invalid("gossip.join_listen", message)]
    return []


def _check_smtp_login(alerts: AlertsSettings) -> list[Finding]:
    """Check that the SMTP login is complete, and that the password does not cross the network unencrypted."""
    if (alerts.smtp_user is None) != (alerts.smtp_password_file is None):
        missing = "smtp_user" if alerts.smtp_user is None else "smtp_password_file"
        return [_invalid(f"alerts.{missing}", "not set; a login needs both smtp_user and smtp_password_file")]
    if alerts.smtp_user is not None and alerts.encryption == "off" and not is_loopback(alerts.smtp):
        message = "'off' is not allowed with a login, because the password would be sent unencrypted"
        return [_invalid("alerts.smtp_tls", message, 'Set `smtp_tls = "auto"`')]
    return []


def _describe_value(table: str, value: object) -> str:
    """Describe an invalid value. Values in [alerts] are never quoted, because a secret may have been put in the wrong setting."""
    if table == "web" and "@" in str(value):  # a URL with a password
        return "the value"
    return "the value" if table == "alerts" else _quoted(value)


def _quoted(value: object) -> str:
    text = repr(value)
    return text if len(text) <= 80 else text[:77] + "..."


def _suggestion(word: str, choices: list[str]) -> str:
    """Return a "did you mean" hint with the closest choice, or an empty string if no choice is close."""
    import difflib  # only needed for an invalid file

    matches = difflib.get_close_matches(word.replace("-", "_").lower(), choices, n=1)
    return f"Did you mean {matches[0]!r}?" if matches else ""
