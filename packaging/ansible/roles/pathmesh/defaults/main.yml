# meta/argument_specs.yml describes these variables.
pathmesh_group: pathmesh
pathmesh_cluster_name: pathmesh
pathmesh_package_dir: ""
pathmesh_node_name: ""
pathmesh_node_role: "{{ 'admin' if inventory_hostname in groups.get(pathmesh_group, [])[:2] else 'editor' }}"
pathmesh_address: ""
pathmesh_mode: auto
pathmesh_nvme_unit: false
pathmesh_settings: {}
pathmesh_config_file: ""
pathmesh_config_reason: applied by Ansible
pathmesh_rollout_seconds: 120
