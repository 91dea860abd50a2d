"""The exact conditions of the codes about applying the configuration."""

from collections.abc import Mapping

DETAILS: Mapping[str, str] = {
    "name-kept": (
        "A node keeps the old name while the map or one of its partitions is mounted, has an armed automount, or is below an encrypted "
        "volume. It also keeps it while fstab, crypttab or a unit has the old name, or a unit is bound to a link that your own udev rule "
        "gives to the map. The same applies if the node cannot read these facts, or is shutting down. A booting node keeps the name if it "
        "may be about to mount the map, unless an entry already has the new name. Logical volumes, swap and processes that have the map "
        "open are not affected by a rename, and do not delay it. A kept name sends no alert, unless a guest or an entry on that node needs "
        "the new one (`name-needed`)."
    ),
    "alias-conflict": (
        "You cannot give a name to another LUN while any node keeps it or would keep it. Such a change can still arrive, for example after "
        "a network partition. That node then applies nothing until the old map is free or you choose another alias."
    ),
    "prune-deferred": (
        "A node keeps a map that is held by another device, mounted, used as swap or open. It keeps a map that /etc/fstab, /etc/crypttab "
        "or an enabled mount unit in /etc/systemd/system names, and also waits if one of these files cannot be read. A unit that is bound "
        "to any link of the map delays the removal, and so does anything that would delay a rename (`name-kept`). The node also waits "
        "while an enabled storage refers to the LUN, or the LUN's section has a conflict. Before any removal, it must have caught up with "
        "another node since its agent started, if the cluster has one. It must also have all changes that it had at its last apply, which "
        "a restored node cannot know."
    ),
    "map-at-risk": (
        "The apply waits if the paths of a map differ in size, as during a resize, or if its LUN is smaller than the map. An apply also "
        "makes multipathd activate failed paths without checking them, even if `recheck-wwid` is on. Pathmesh therefore first asks each "
        "failed path for its WWID, and each path of a map that is to be created. The apply waits if another disk answers, or if the array "
        'answers "LUN not supported" for a map in use. A path that does not answer does not delay it.'
    ),
    "waiting-io": (
        "This concerns the maps that Pathmesh's files do not list. If a change removes `no-path-retry` from a configured LUN that has no "
        "usable path, that LUN instead keeps the old value until a path returns."
    ),
    "not-mergeable": (
        "Only conflicts in the defaults, a LUN or a storage can be merged, and not those in the overrides. A merge is refused if two sides "
        "have changed one option in different ways, or if one side has removed the section. All sides must have started from the same "
        "version, which must not be a conflict itself. If this node no longer knows that version, try a node that has been in the cluster "
        "for longer."
    ),
}
