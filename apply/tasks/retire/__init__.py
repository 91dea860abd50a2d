"""A node's part of `lun retire`: the checks, the choice of the devices to delete, and the steps.

A node takes these steps:

1. It inspects the LUN again, and fails if it finds a reason to refuse. If it cannot find out, it waits.
2. It records the SCSI address and the target port of each path. After a reboot it records them again.
3. With `--dead`, it ends queueing, deletes the stale devices of a map in use, and waits until the users are gone.
4. It removes the LUN from the allow-list, including entries that Pathmesh did not write, and removes the map. If the map cannot be
   removed, the node restores the entry. A host that has just booted first waits for its paths, until the end of the grace period.
5. It asks each path device for its WWID, and deletes the LUN's devices together (`apply/tasks/retire/choice.py`). On a target that
   Proxmox VE rescans, it keeps them while the array presents the LUN, and is done with `retire-devices-kept`.

While a dead LUN still has users, their writes must not reach a disk that gets its number. The node ends queueing again after each new
table of the map, and repeats these actions at least every 30 seconds:

| answer of a path device | action while the dead LUN has users |
|--|--|
| "LUN not supported" | The device is deleted. |
| another WWID | The device is deleted if only the dead map and multipathd use it. |
| another WWID, and it has other users | The node fails the path and reports `retire-device-reused`, and applies wait. |
| none | The path stays in the map. |
| the LUN's WWID | The node restores queueing, and fails with `retire-not-dead`. |

Each deletion makes multipathd load a table in which all remaining paths are briefly active. The node therefore sets the stale devices
offline first. If a device that must stay is a failed path of the map, it deletes the others only once that device is free or has left the
map.
"""
