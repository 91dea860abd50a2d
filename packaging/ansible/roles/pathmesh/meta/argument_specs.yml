argument_specs:
  main:
    short_description: Install Pathmesh, create or join its cluster, and apply a configuration file
    description:
      - The role needs Debian 12 or 13 with python3, root or sudo, the open cluster ports, and the default (linear) strategy.
      - It creates a cluster only if it has inspected every host of the group and none of them is a node.
      - It inspects every host of the group even with --limit, and may create a join token there.
      - If the group contains two clusters with the same name, all hosts fail.
      - A reinstalled host cannot join until you retire its old node.
      - Invalid settings or an invalid configuration fail the run, and the previous version stays in place.
      - With --check, it validates the settings if the package is installed, and the configuration if a node is running.
      - Join tokens appear in no output, log or process argument, unless you set ANSIBLE_DEBUG.
      - It does not create the files with the secrets of alerts. Copy them first, for example in pre_tasks.
    options:
      pathmesh_group:
        type: str
        default: pathmesh
        description: The inventory group that contains all hosts of the cluster, and no others.
      pathmesh_cluster_name:
        type: str
        default: pathmesh
        description: The name of the cluster. A host that belongs to a cluster with another name fails and is not changed.
      pathmesh_package_dir:
        type: str
        default: ""
        description: >-
          The directory on the control node with the packages that scripts/package built. If empty, the package is installed from the
          host's apt sources. Recommended packages are not installed, so install apprise yourself if you use alerts.notify.
      pathmesh_node_name:
        type: str
        default: ""
        description: The name of a new node. If empty, the short host name is used.
      pathmesh_node_role:
        type: str
        choices: [admin, editor, observer]
        description: >-
          The role of a new node. The default is admin for the first two hosts of the group, and editor for the others. The role of an
          existing node is not changed.
      pathmesh_address:
        type: str
        default: ""
        description: >-
          The IP address at which the other nodes reach this host. It is required for a new node with several addresses. If empty, the
          addresses in the host's settings file are kept.
      pathmesh_mode:
        type: str
        default: auto
        choices: [auto, manage, monitor]
        description: >-
          Whether the node manages its host or only monitors it. With auto, an existing node keeps its mode. A new node gets the
          default of `pathmesh join`, so it monitors a host that has maps, or whose multipathd does not answer.
      pathmesh_nvme_unit:
        type: bool
        default: false
        description: >-
          Whether to install nvme-cli and the unit that connects NVMe/TCP at boot, which a storage of type nvmeof with connect=yes needs.
          With false, an installed unit is kept, because a mount may depend on it.
      pathmesh_settings:
        type: dict
        default: {}
        description: >-
          The tables of /etc/pathmesh/pathmesh.toml, each as a dictionary. They replace the file, and take precedence over
          pathmesh_address and pathmesh_mode. You cannot set node.state_dir or node.keys_dir. A backup of the former file is kept next
          to it. All users of the host can read the file.
      pathmesh_config_file:
        type: str
        default: ""
        description: >-
          A file on the control node, in the format of "pathmesh config export". It replaces the whole configuration of the cluster.
          If empty, the configuration is not changed.
      pathmesh_config_reason:
        type: str
        default: applied by Ansible
        description: The reason that the history shows for a change of the configuration.
      pathmesh_rollout_seconds:
        type: int
        default: 120
        description: >-
          How long to wait until all nodes have applied a changed configuration. With 0, the role does not wait, which you need while a node
          is offline.
