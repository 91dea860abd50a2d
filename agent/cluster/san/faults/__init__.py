"""The causes of failed and sick paths.

A link is up if any path over it works, including a standby path. It is down if none works and at least one has failed or is lost. A part
is a *suspect* if it has a link that is down and none that is up. The causes are the fewest suspects that cover all down links. A cause
that is charged with a LUN without a path (`charges.py`) is an error.

These cases have special rules:

- Several parts have the same down links, as is usual with two paths per LUN. The cause names all of them. If every host port reports that
  its link to the switch is down, the parts of the array are omitted.
- Both ends of one link are suspects, and the host port does not report that it has no link. The message names both ends of the link. The
  ID remains that of the host port.
- Several combinations of parts explain the down links equally well. The cause has the others as `alternatives`, but its message names
  only those that consist of one part.
- Two causes share links, or a cause contains a part in maintenance that is down. A narrower part may be named (`overlaps.py`).
- Some LUNs have lost their path over a link, and others have not. The cause reports that paths are failing, because the others usually
  follow within `max_polling_interval`. If all of these paths are lost, as after a boot, it reports them as missing.
- One node has just lost its paths to an array port, a controller or a fabric, and the others still report theirs as up. The message names
  that shared part too, until the others have had time to notice: their `max_polling_interval` plus 10 s, usually 30 s. Alerts do not wait
  for that. A host port that has lost its link to the switch is named alone.
- A LUN has no path left, and other LUNs work over the same links. The cause is the LUN, which was probably unmapped. More than three such
  LUNs share one cause.
- The paths through a part are flapping. The cause has `flapping`. While the part is up, it keeps its ID and has the kind `flapping`.
- Only one LUN uses the down links. The cause names the part and the mapping of that LUN, because they look alike. If the LUN has no path
  left and it takes several parts to explain that, there is no cause.
- One path is down, or one LUN has lost some of its paths on links that are up. There is no cause. The problem of the LUN describes it.
- The only live controller of a node no longer presents a namespace, and its other paths lead through a failed part. The cause is the
  namespace, unless only the failed controllers have presented it.
- A path is lost, but its device is running and only not in the map. There is no cause. The LUN has the problem `path-left-out`.
- A disk is in use without or beside a map, over a link that is down. The cause counts the disk and its guests, has no path left, and is
  never planned. The disk gets the error `direct-path-down`.
- No map uses the link of such a disk. The link counts as down if its host port reports that, or if it leads through every part that a
  cause names.
- A LUN has more paths than its node reports (32). The cause has `truncated`, and does not say how many paths are left. `paths_left`
  counts the listed paths that are up, and is at least 1. The LUN's own state counts all paths.
- A node is unreachable. Its last report still chooses between the parts for a fault that is older (`silent_nodes.py`). The LUNs that
  were dead in it keep their cause on the other nodes, also on one that has a failed port and cannot tell by itself, or has lost only
  some of their paths. If no node that reports has lost all paths, `paths_left` of that cause is not 0.
- A node cannot reach its multipathd. Its paths count neither for nor against a part.
- A node is in maintenance. Its down paths are ignored, but its working paths show that a part is up.
- An iSCSI session is broken and its host address is unknown. Its paths count for the array port, and for no host port.
"""
