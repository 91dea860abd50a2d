"""Fixed sequences, most of which once broke an invariant. They always run, so that finding a bug again does not depend on chance."""

from collections.abc import Callable

from tests.agent.sequences.machine import Sequences
from tests.agent.sequences.truth import FILE_SYSTEM_ERRORS, FIRST_SIZE_GIB, IO_FAILING, LUNS, NODES, PATHS, SERIALS

LUN = LUNS[0]
Scenario = Callable[[Sequences], None]


def play(scenario: Scenario) -> None:
    """Run the steps of a scenario on a new cluster, and then check all invariants."""
    steps = Sequences()
    try:
        scenario(steps)
    finally:
        steps.teardown()


def flapping_then_up(steps: Sequences) -> None:
    steps.a_path_bounces("n2", LUN, times=3)


def flapping_then_last_path(steps: Sequences) -> None:
    steps.a_path_bounces("n2", LUN, times=3)
    steps.minutes_pass(long=False)
    steps.paths_fail(["n2"], LUN, (0, 1, 2))


def warning_then_outage(steps: Sequences) -> None:
    steps.paths_fail(["n2"], LUN, [0])
    steps.seconds_pass()
    steps.paths_fail(["n2"], LUN, PATHS)
    steps.seconds_pass()


def outage_then_recovery_node_by_node(steps: Sequences) -> None:
    steps.paths_fail(NODES, LUN, PATHS)
    steps.minutes_pass(long=False)
    for node in NODES:
        steps.paths_return([node], LUN, PATHS)


def failure_then_maintenance(steps: Sequences) -> None:
    steps.paths_vanish(["n2"], LUN, [0])
    steps.minutes_pass(long=False)
    steps.maintenance_begins_or_ends("n2")


def shrunk_then_agent_stops(steps: Sequences) -> None:
    steps.size_changes(["n2"], LUN, FIRST_SIZE_GIB // 2)
    steps.agent_stops("n2")


def outage_then_agent_stops(steps: Sequences) -> None:
    warning_then_outage(steps)
    steps.agent_stops("n2")


def grown_and_resized_late(steps: Sequences) -> None:
    steps.size_changes(["n2"], LUN, FIRST_SIZE_GIB * 2)
    steps.minutes_pass(long=False)
    steps.map_is_resized(["n2"], LUN)


def shrunk_then_reboot(steps: Sequences) -> None:
    steps.size_changes(["n2"], LUN, FIRST_SIZE_GIB // 2)
    steps.agent_restarts("n2", reboot=True)


def shrunk_then_accepted_then_shrunk_again(steps: Sequences) -> None:
    for size in (FIRST_SIZE_GIB // 2, FIRST_SIZE_GIB):
        steps.size_changes(NODES, LUN, size)
        if size < FIRST_SIZE_GIB:
            steps.size_is_accepted(LUN)
        steps.map_is_resized(NODES, LUN)
        steps.minutes_pass(long=False)
    steps.size_changes(NODES, LUN, FIRST_SIZE_GIB // 2)
    steps.map_is_resized(NODES, LUN)


def disk_confirmed_then_another_serial_number(steps: Sequences) -> None:
    steps.serial_number_changes("n2", LUN, SERIALS[1])
    steps.disk_is_confirmed(LUN)
    steps.minutes_pass(long=False)
    steps.serial_number_changes("n3", LUN, SERIALS[2])


def another_disk_then_its_paths_vanish(steps: Sequences) -> None:
    steps.serial_number_changes("n2", LUN, SERIALS[1])
    steps.paths_vanish(["n2"], LUN, PATHS)
    steps.agent_restarts("n2", reboot=True)


def stopped_agent_runs_for_a_moment(steps: Sequences) -> None:
    steps.agent_stops("n2")
    steps.paths_vanish(["n2"], LUN, [0])
    steps.minutes_pass(long=False)
    steps.agent_restarts("n2", reboot=False)
    steps.agent_stops("n2")


def size_accepted_before_all_nodes_rescan(steps: Sequences) -> None:
    steps.size_changes(["n2"], LUN, FIRST_SIZE_GIB // 2)
    steps.size_is_accepted(LUN)
    steps.map_is_resized(["n2"], LUN)


def failing_io_is_accepted_then_spreads(steps: Sequences) -> None:
    steps.audit_fault_begins_or_ends(["n2"], LUN, IO_FAILING)
    steps.audit_fault_begins_or_ends(["n2"], LUN, FILE_SYSTEM_ERRORS)
    steps.audit_warnings_are_accepted(IO_FAILING)
    steps.audit_fault_begins_or_ends(["n1"], LUN, IO_FAILING)


def failed_port_then_dead_lun_is_retired(steps: Sequences) -> None:
    steps.port_fails(NODES, 0, vanish=False)
    steps.dead_lun_is_retired(LUN)


def resize_waits_for_a_lost_path(steps: Sequences) -> None:
    steps.paths_vanish(["n2"], LUN, [0])
    steps.audit_warnings_are_accepted("host-problem")
    steps.resize_task_runs(LUN)


def failing_io_in_maintenance_then_shrunk_elsewhere(steps: Sequences) -> None:
    steps.audit_fault_begins_or_ends(["n3"], LUNS[1], IO_FAILING)
    steps.maintenance_begins_or_ends("n3")
    steps.size_changes(["n2"], LUN, FIRST_SIZE_GIB // 2)


def the_other_ports_are_blocked_then_fail(steps: Sequences) -> None:
    steps.ports_are_blocked(["n2"], (0, 1, 2))
    steps.minutes_pass(long=False)
    steps.port_fails(["n2"], 0, vanish=False)


def all_ports_are_blocked_across_a_restart(steps: Sequences) -> None:
    steps.ports_are_blocked(["n2"], PATHS)
    steps.seconds_pass()
    steps.agent_restarts("n2", reboot=False)


def paths_arrive_across_a_restart_and_stay_outside(steps: Sequences) -> None:
    steps.port_fails(["n2"], 0, vanish=True)
    steps.ports_return(["n2"], [0], steps=1)
    steps.agent_restarts("n2", reboot=False)
    steps.ports_return(["n2"], [0], steps=1)


def some_paths_of_a_dead_lun_return(steps: Sequences) -> None:
    steps.paths_vanish(NODES, LUN, PATHS)
    steps.ports_return(NODES, (0, 1), steps=3)
    steps.paths_are_accepted("n2", LUN)


def guests_lose_their_disks_in_maintenance(steps: Sequences) -> None:
    steps.maintenance_begins_or_ends("n2")
    steps.paths_fail(["n2"], LUN, PATHS)
    steps.audit_fault_begins_or_ends(["n2"], LUNS[1], IO_FAILING)
    steps.agent_stops("n2")
    steps.seconds_pass()
    steps.agent_restarts("n2", reboot=False)


def double_mount_then_maintenance_of_both_nodes(steps: Sequences) -> None:
    steps.double_mount_begins_or_ends(LUN)
    steps.maintenance_begins_or_ends("n1")
    steps.maintenance_begins_or_ends("n2")


def a_guest_stays_paused_after_its_outage(steps: Sequences) -> None:
    steps.paths_fail(["n2"], LUN, PATHS)
    steps.seconds_pass()
    steps.guest_pauses_or_stops(LUN)
    steps.seconds_pass()
    assert "VM kvm0 is paused" in steps.cluster.inbox[-1]["subject"]
    steps.paths_return(["n2"], LUN, PATHS)
    steps.maintenance_begins_or_ends("n2")


def a_paused_guest_is_started_on_another_node(steps: Sequences) -> None:
    steps.guest_pauses_or_stops(LUN)
    steps.second_copy_starts_or_stops(LUN)
    steps.agent_restarts("n2", reboot=False)
    steps.agent_stops("n1")


# The following sequences only show that a mutation is found.


def one_path_fails(steps: Sequences) -> None:
    steps.paths_fail(["n1", "n2"], LUN, [0])


def one_path_fails_on_another_node(steps: Sequences) -> None:
    steps.paths_fail(["n1"], LUN, [0])


def port_vanishes(steps: Sequences) -> None:
    steps.port_fails(NODES, 0, vanish=True)


def one_blocked_port_returns(steps: Sequences) -> None:
    """The LUNs stop being failed one poll after their path has returned."""
    steps.ports_are_blocked(["n2"], (0, 1, 2, 3))
    steps.seconds_pass()
    steps.seconds_pass()
    steps.audit_warnings_are_accepted(IO_FAILING)
    steps.seconds_pass()
    steps.seconds_pass()
    steps.ports_return(["n2"], [0], steps=3)


def paths_vanish_beside_failed_ones(steps: Sequences) -> None:
    steps.ports_are_blocked(["n2"], (0, 1, 2, 3))
    for _ in range(4):
        steps.seconds_pass()
    steps.ports_return(["n2"], [0], steps=1)
    steps.paths_vanish(["n2"], LUN, (1, 2, 3))


SCENARIOS: list[Scenario] = [
    flapping_then_up,
    flapping_then_last_path,
    warning_then_outage,
    outage_then_recovery_node_by_node,
    failure_then_maintenance,
    shrunk_then_agent_stops,
    outage_then_agent_stops,
    shrunk_then_reboot,
    shrunk_then_accepted_then_shrunk_again,
    disk_confirmed_then_another_serial_number,
    another_disk_then_its_paths_vanish,
    stopped_agent_runs_for_a_moment,
    size_accepted_before_all_nodes_rescan,
    failing_io_is_accepted_then_spreads,
    failed_port_then_dead_lun_is_retired,
    resize_waits_for_a_lost_path,
    grown_and_resized_late,
    failing_io_in_maintenance_then_shrunk_elsewhere,
    the_other_ports_are_blocked_then_fail,
    all_ports_are_blocked_across_a_restart,
    paths_arrive_across_a_restart_and_stay_outside,
    some_paths_of_a_dead_lun_return,
    one_blocked_port_returns,
    paths_vanish_beside_failed_ones,
    guests_lose_their_disks_in_maintenance,
    double_mount_then_maintenance_of_both_nodes,
    a_guest_stays_paused_after_its_outage,
    a_paused_guest_is_started_on_another_node,
]
