"""The setups whose timeouts decide whether I/O continues in time after a link is cut."""

from tests.host.reboots.setup import Event, Kind, Setup, SharedBoot

NO_FAST_FAIL = "/etc/multipath/conf.d/no-fast-fail.conf"
"""While this file exists, multipathd leaves each session the `replacement_timeout` of its record."""
TURN_OFF = rf"""mkdir -p "${{DROP_IN%/*}}"; printf 'overrides {{\n fast_io_fail_tmo off\n}}\n' > {NO_FAST_FAIL}; multipathd reconfigure"""
NO_PINGS = "set_record 'node.conn[0].timeo.noop_out_interval' 0; set_record 'node.conn[0].timeo.noop_out_timeout' 0"


def attach(recovery_seconds, more="true"):
    return f"allow; records; set_record node.session.timeo.replacement_timeout {recovery_seconds}; {more}; log_in; await_map"


TIMEOUTS = SharedBoot(
    name="timeouts",
    mode="monitor",
    setups=(
        Setup(
            name="slow-recovery",
            kind=Kind.FAILS,
            prepare=f"{TURN_OFF}; {attach(120)}",
            code="slow-failover",
            event=Event.CUT,
            probe="can_read",
            by_hand=f"sed -i s/off/5/ {NO_FAST_FAIL}",
        ),
        Setup(name="no-pings", kind=Kind.FAILS, prepare=attach(5, NO_PINGS), code="slow-failover", event=Event.CUT, probe="can_read"),
        Setup(name="automount", kind=Kind.SOUND, prepare=f'{attach(5)}; mount_at_boot "$MAP" "" noauto,x-systemd.automount,_netdev'),
        Setup(name="short-recovery", kind=Kind.SOUND, prepare=attach(10), event=Event.CUT, probe="can_read"),
    ),
)
