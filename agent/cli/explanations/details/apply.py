"""The exact conditions of the codes about applying the configuration."""

from collections.abc import Mapping

DETAILS: Mapping[str, str] = {
    "name-kept": (
        "A node keeps the old name while the map or one of its partitions is mounted, has an armed automount, or is below an encrypted "
        "volume. It also keeps it while a guest's configuration, fstab, crypttab, a unit, a storage pool of libvirt, or the settings of "
        "Pacemaker, SBD, DRBD or LIO have the old name, while mdadm.conf would exclude or admit a member of an array, or while a unit "
        "is bound to a link that your own udev rule gives to the map. The name also stays if LVM's filters would hide or expose a "
        "physical volume on the map or a partition, unless LVM uses a devices file. A LUN that cannot be read counts as a physical "
        "volume. The same applies if the node cannot read these facts, or is shutting down. A booting node keeps the name if it may be "
        "about to mount the map, unless an entry already has the new name. Active logical volumes, swap and processes that have the map "
        "open do not notice a rename, but a running file system check delays it. "
        "The two minutes run only while no process has the map or a partition open, but "
        "`pathmesh apply --now` does not wait for that. A reboot brings the map up under its old name. If nothing mounts it then, "
        "it is free, and is renamed two minutes later. "
        "A mount that begins during the rename itself can still end. A kept name sends no alert, unless a guest or an "
        "entry on that node needs the new one (`name-needed`)."
    ),
    "alias-conflict": (
        "You cannot give a name to another LUN while any node keeps it or would keep it. Such a change can still arrive, for example "
        "after a network partition. That node then applies nothing until the old map is free or you choose another alias."
    ),
    "prune-deferred": (
        "A node keeps a map that is held by another device, mounted, used as swap or open. It keeps a map that /etc/fstab, /etc/crypttab "
        "or an enabled mount unit in /etc/systemd/system names, and also waits if one of these files cannot be read. A unit that is bound "
        "to any link of the map delays the removal, and so does anything but LVM's filters that would delay a rename (`name-kept`). The "
        "node also waits while an enabled storage refers to the LUN, or the LUN's section has a conflict. Before any removal, it must "
        "have caught up with another node since its agent started, if the cluster has one. It must also have all changes that it had at "
        "its last apply, which a restored node cannot know. Nor can a node that finds the files of another cluster. Such a node also "
        "waits with renames and shorter queueing, until you run `pathmesh apply --now --allow-removals`. A map in use "
        "keeps its name and its options. To hand back a map that is never free, such as the boot disk's, unset its options before you "
        "remove the LUN."
    ),
    "checker-rejected": (
        "The node blames the checker if an apply has changed `path_checker` or `detect_checker` for a working map, and the map has then "
        "lost all its paths. A real outage at that moment looks the same. The node remembers the checker for that array model, also "
        "after a restart or a revert. A map with queued I/O keeps its queueing through the rollback, until the next apply."
    ),
    "map-at-risk": (
        "The apply waits if the paths of a map differ in size, as during a resize, or if its LUN is smaller than the map. An apply also "
        "makes multipathd activate failed paths without checking them, even if `recheck-wwid` is on. Pathmesh therefore first asks each "
        "failed path for its WWID, and each path of a map that is to be created. The apply waits if another disk answers, or if the "
        'array answers "LUN not supported" for a map in use. A path that does not answer does not delay it. If a forced apply disables '
        "the queueing of a map, Pathmesh restores it with another reconfigure once the paths have the same size. The apply also waits if a "
        "line that multipathd has not read yet, such as a blacklist rule, would take a path from a map in use. The message names the "
        "file and the line. It waits too if a line of the allow-list would create a map beside another node's thin pool, unless this "
        "host's boot needs the LUN. In these two cases, an apply goes on only if each map in use keeps a working path, and if it is "
        "`pathmesh apply --now --allow-removals`, lets a map without paths queue longer, or creates a map that fstab or a guest needs."
    ),
    "queueing-kept": (
        "A map in use that queues I/O without a working path keeps its queueing time until a path has worked for a minute. A map in use "
        "also keeps it while a conflict decides the value, and on a node whose configuration may be incomplete. The map below the root "
        "file system always keeps the time that the host's own files give it, unless you set the shorter value on that LUN itself. "
        "`flush-on-last-del` stays off in the same cases. This holds for unmanaged maps too. The rest of the change applies, and a longer "
        "time takes effect immediately. The kept values are in zz-pathmesh-queueing.conf. A write predicts these maps from the nodes' "
        "last reports, and counts the removal of a value as shorter. `pathmesh config rollout` shows what each node has decided."
    ),
    "waiting-io": (
        "Usually the apply goes on, and the map keeps its queueing (`queueing-kept`). The apply waits only if that cannot protect the "
        "map. That is so if a map in use has no path device left, because multipathd would then ignore its section, or if a file that "
        "is read after zz-pathmesh-queueing.conf shortens its time. If the paths fail during an apply, the next attempt keeps the value."
    ),
    "foreign-map-affected": (
        "While a map is mounted, Pathmesh also sends no reconfigure if its alias has changed in the host's own files. The code appears "
        "too while a running unit is bound to a path device of a new LUN, because the map would stop that unit. It also appears if a "
        "line that multipathd has not read yet, such as a blacklist rule, would take all paths from a map in use or a configured LUN. "
        "The message then names the file and the line."
    ),
    "wwid-create-failed": (
        "The next change creates the map too. While a program has a path device open, the LUN stays out of the allow-list, and the "
        "rest of the configuration applies. The node adds it within five minutes after the program has ended. A reload of multipathd "
        "still creates the map if the host's own line or `find_multipaths` allows the LUN, or if the next boot needs its line."
    ),
    "map-differs": (
        "Each node compares its maps once a minute, and the apply still counts as successful. A map loses its queueing if multipathd "
        "restarts while the map has no paths. When the paths are back, run `pathmesh apply --now` on that node."
    ),
    "find-multipaths-host": (
        "The node remembers this choice until the configuration is empty, even if you change the host's files or remove the setting. "
        "`find_multipaths strict` in the overrides takes precedence. Pathmesh does not verify the host's value, and does not reconfigure "
        "multipathd when you change it. After `pathmesh lun rm`, the map may stay, named by its WWID, until you unmap or blacklist the "
        'LUN. Switching to "strict" keeps all existing maps. With either choice, Debian\'s initramfs uses the value in '
        "/etc/multipath.conf."
    ),
    "monitor-mode": (
        "The node sends multipathd nothing but queries, triggers no udev event, and does not change open-iscsi's records. It rejects "
        "`pathmesh apply --now`, `pathmesh leave --purge`, `pathmesh storage create-vg`, "
        "and the activation or deactivation of logical volumes. An apply that a "
        "crash interrupted is completed when the node manages its host again."
    ),
    "node-behind": (
        "A node that is catching up or receiving a snapshot is not behind. In a cluster of more than 65 nodes, an agent that was started "
        "after the change may show the warning only for its direct peers."
    ),
}
