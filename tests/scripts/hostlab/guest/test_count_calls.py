"""The guests' counter of system calls, with records in the kernel's format."""

from scripts.hostlab.guest.count_calls import PATH_RECORD, SYSCALL_RECORD, Calls, disk_bytes


def add_call(calls: Calls, number: int, success: str, *paths: str) -> None:
    head = "audit(1700000000.123:45):"
    calls.add(SYSCALL_RECORD, f'{head} arch=c000003e syscall={number} success={success} exit=3 pid=7 auid=1000 comm="lvm" exe="/sbin/lvm"')
    for item, path in enumerate(paths):
        calls.add(PATH_RECORD, f'{head} item={item} name="{path}" inode=12 dev=00:13 nametype=NORMAL')


def test_calls_are_counted_by_kind_and_by_their_path_without_numbers() -> None:
    calls = Calls()
    add_call(calls, 257, "yes", "/sys/block/dm-12/dm/uuid")
    add_call(calls, 257, "no", "/sys/block/dm-7/dm/uuid")
    add_call(calls, 2, "yes", "/sys/block/sdab/size")
    add_call(calls, 89, "yes", "/proc/311/fd/4")
    add_call(calls, 59, "no", "/usr/bin/lvm")
    add_call(calls, 59, "yes", "/usr/sbin/lvm", "/lib64/ld-linux-x86-64.so.2")
    assert calls.totals == {"opened": 3, "links": 1, "started": 1}
    assert calls.names == {
        "opened": {"lvm /sys/block/dm-*/dm/uuid": 2, "lvm /sys/block/sd*/size": 1},
        "links": {"lvm /proc/*/fd/*": 1},
        "started": {"lvm /usr/sbin/lvm": 1},
    }


def test_reads_are_counted_on_the_paths_and_not_again_on_their_maps() -> None:
    rows = ["98 0 ubda 9 0 900 0 2 0 16 0", "8 0 sda 1 0 256 0 1 0 8 0", "65 160 sdaa 1 0 256 0 0 0 0 0", "253 0 dm-0 2 0 512 0 1 0 8 0"]
    assert disk_bytes("\n".join(rows)) == {"san_bytes": 512 * 512, "written_bytes": 16 * 512}
