"""Warnings about valid settings. They neither stop the agent nor change an exit status.

Check only a file without errors, because an invalid setting looks like one that is not set.
"""

import os
from collections.abc import Iterator
from pathlib import Path

from agent.base.settings.program_writers import program_issues
from agent.base.settings.schema import Settings
from store.codes.finding import Finding, finding, finding_at
from store.codes.node_lifecycle import SECRET_FILE_OWNER, SETTING_IGNORED
from store.shell import shell_command


def settings_warnings(settings: Settings) -> list[Finding]:
    """Return the warnings for `pathmesh settings check`."""
    return [*_ignored_settings(settings), *_secrets_of_other_users(settings), *program_issues(settings)]


def settings_findings(settings: Settings) -> list[Finding]:
    """Return these warnings for `pathmesh doctor`, except that about the alert program, which is more than a recommendation."""
    issues = (*_ignored_settings(settings), *_secrets_of_other_users(settings))
    return [finding(issue.code, "{setting} {error}", issue.hint, setting=issue.key, error=issue.message) for issue in issues]


def _ignored_settings(settings: Settings) -> Iterator[Finding]:
    if settings.web.public_url is not None and settings.web.listen is None:
        hint = 'Add `listen = "127.0.0.1:480"` to [web], point the proxy at that address, and restart the agent. Or remove web.public_url'
        yield finding_at(SETTING_IGNORED, "web.public_url", "has no effect, because the web page is off without web.listen", hint=hint)


def _secrets_of_other_users(settings: Settings) -> Iterator[Finding]:
    """Yield a warning for each file with alert secrets that another user owns. The file is still used, so that no alert is lost."""
    alerts = settings.alerts
    webhook = Path(alerts.webhook) if alerts.webhook and alerts.webhook.startswith("/") else None
    for key, file in (("notify", alerts.notify), ("webhook", webhook), ("smtp_password_file", alerts.smtp_password_file)):
        try:
            owner = file.stat().st_uid if file is not None else 0
        except OSError:  # The delivery reports a file that cannot be read.
            continue
        if owner not in (0, os.geteuid()):
            hint = f"Run `{shell_command('chown', 'root', file)}`, and replace the secrets unless you trust that user"
            message = "specifies a file that user {owner} owns and can read or change"
            yield finding_at(SECRET_FILE_OWNER, f"alerts.{key}", message, hint=hint, owner=owner)
