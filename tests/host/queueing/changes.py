"""Generated changes to the queueing of a configured and an unmanaged map, and a model of the values that they must lead to."""

import random
from dataclasses import dataclass, replace

from scripts.hostlab.node import CONF_DIR
from scripts.hostlab.san import lun

CONFIGURED, UNMANAGED = lun(1), lun(2)
OWN_FILE = f"{CONF_DIR}/10-local.conf"
LONG = "1000"
"""The retries that both maps have when the outage begins. They last longer than the test."""
MAX_INTERVAL = 4
QUEUE_FEATURE = "1 queue_if_no_path"
LATEST_CHANGE = "LATEST"
"""The word that stands for the ID of the latest change in a command."""

_RETRIES = ("fail", "1", "2", "3", "1500")
_OWN_SECTIONS = {
    "lun": f"multipaths {{\nmultipath {{\nwwid {UNMANAGED}\nno_path_retry %s\n}}\n}}\n",
    "device": "devices {\ndevice {\nvendor LAB\nproduct DISK2\nno_path_retry %s\n}\n}\n",
    "defaults": "defaults {\nno_path_retry %s\n}\n",
}


@dataclass(frozen=True)
class Settings:
    """The values that the admin has chosen. An empty value is not set."""

    lun_retries: str = ""
    default_retries: str = LONG
    override_retries: str = ""
    features: str = ""
    flush: str = ""
    interval: int = 2
    own_section: str = "device"
    """The section of the host's own file that has `own_retries`."""
    own_retries: str = LONG

    @property
    def own_text(self):
        return _OWN_SECTIONS[self.own_section] % self.own_retries if self.own_retries else ""

    def retries(self):
        """Return the `no_path_retry` of each map by WWID, with the precedence that the manual describes."""
        own = dict.fromkeys(_OWN_SECTIONS, "") | {self.own_section: self.own_retries}
        by_feature = "queue" if self.features == QUEUE_FEATURE else ""
        return {
            CONFIGURED: self.lun_retries or self.override_retries or self.default_retries or own["defaults"] or by_feature,
            UNMANAGED: own["lun"] or self.override_retries or own["device"] or own["defaults"],
        }


@dataclass(frozen=True)
class Change:
    """A command of Pathmesh, and the settings after it. Without a command, only the host's own file changes."""

    after: Settings
    command: tuple[str, ...] = ()
    stdin: str = ""


def generate(seed, count):
    """Return `count` changes. Every kind occurs once before one occurs again."""
    rng = random.Random(seed)
    changes = []
    before = now = Settings()
    kinds = []
    while len(changes) < count:
        kinds = kinds or rng.sample(_KINDS, len(_KINDS))
        kind = kinds.pop()
        if kind is _revert and (not changes or changes[-1].command[:1] in ((), ("apply",))):
            kinds += [_revert, _set_lun]
            continue
        change = _revert(before) if kind is _revert else kind(rng, now)
        changes.append(change)
        before, now = now, change.after
    return changes


def _other(rng, values, present):
    return rng.choice([value for value in values if value != present])


def _set_lun(rng, now):
    value = _other(rng, _RETRIES, now.lun_retries)
    return Change(replace(now, lun_retries=value), ("lun", "set", "data", f"no-path-retry={value}"))


def _unset_lun(rng, now):
    if not now.lun_retries:
        return _set_lun(rng, now)
    return Change(replace(now, lun_retries=""), ("lun", "unset", "data", "no-path-retry"))


def _change_default(rng, now):
    value = _other(rng, ("", "", *_RETRIES), now.default_retries)
    words = ("set", f"no-path-retry={value}") if value else ("unset", "no-path-retry")
    return Change(replace(now, default_retries=value), ("defaults", *words))


def _change_interval(rng, now):
    value = _other(rng, range(1, MAX_INTERVAL + 1), now.interval)
    return Change(replace(now, interval=value), ("defaults", "set", f"polling-interval={value}"))


def _change_overrides(rng, now):
    if now.override_retries and rng.random() < 0.5:
        return Change(replace(now, override_retries=""), ("overrides", "clear"))
    value = _other(rng, _RETRIES, now.override_retries)
    text = f'devices {{\n\tdevice {{\n\t\tvendor "LAB"\n\t\tproduct "DISK"\n\t\tno_path_retry {value}\n\t}}\n}}\n'
    return Change(replace(now, override_retries=value), ("overrides", "set", "-"), text)


def _import(rng, now):
    value = _other(rng, _RETRIES, now.lun_retries)
    text = f"multipaths {{\n\tmultipath {{\n\t\twwid {CONFIGURED}\n\t\talias data\n\t\tno_path_retry {value}\n\t}}\n}}\n"
    return Change(replace(now, lun_retries=value), ("config", "import", "-"), text)


def _revert(before):
    return Change(before, ("config", "revert", LATEST_CHANGE))


def _change_features(rng, now):
    value = _other(rng, (QUEUE_FEATURE, "2 pg_init_retries 7", "0"), now.features)
    return Change(replace(now, features=value), ("lun", "set", "data", f"features={value}"))


def _change_flush(rng, now):
    value = "unused" if now.flush == "always" else "always"
    return Change(replace(now, flush=value), ("lun", "set", "data", f"flush-on-last-del={value}"))


def _edit_own_file(rng, now):
    value = _other(rng, ("", *_RETRIES), now.own_retries)
    return Change(replace(now, own_section=rng.choice(list(_OWN_SECTIONS)), own_retries=value))


def _apply_now(_, now):
    return Change(now, ("apply", "--now"))


_KINDS = (
    _set_lun,
    _unset_lun,
    _change_default,
    _change_interval,
    _change_overrides,
    _import,
    _revert,
    _change_features,
    _change_flush,
    _edit_own_file,
    _apply_now,
)
