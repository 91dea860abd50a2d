# Internal values. Ansible evaluates them at each use, from the fact _pathmesh_state of each host.
# The fact is the output of files/inspect_host.py plus the key "host". It is empty if the host could not be inspected.
_pathmesh_hosts: "{{ groups.get(pathmesh_group, []) }}"
_pathmesh_states: "{{ _pathmesh_hosts | map('extract', hostvars, '_pathmesh_state') | select | list }}"
_pathmesh_uninspected: "{{ _pathmesh_hosts | reject('in', _pathmesh_states | map(attribute='host') | list) | list }}"
_pathmesh_members: "{{ _pathmesh_states | selectattr('member') | selectattr('cluster_name', '==', pathmesh_cluster_name) | list }}"

# The host that would create the cluster, as a list of at most one name, and the hosts that rule out a new cluster. The founder's own
# data does not, because `pathmesh init` resumes an interrupted attempt and refuses any other data.
_pathmesh_founder: >-
  {{ (ansible_play_batch | map('extract', hostvars) | selectattr('_pathmesh_wanted_role', '==', 'admin')
      | map(attribute='inventory_hostname') | list)[:1] }}
_pathmesh_occupied: >-
  {{ (_pathmesh_states | selectattr('member') | list
      + _pathmesh_states | selectattr('has_data') | rejectattr('host', 'in', _pathmesh_founder) | list)
     | map(attribute='host') | unique | list }}
_pathmesh_may_create: "{{ not _pathmesh_uninspected and not _pathmesh_occupied and _pathmesh_founder | length == 1 }}"

# The nodes that can create a token, and those that can change the configuration. The best choice is the first.
_pathmesh_sponsors: >-
  {{ _pathmesh_members | selectattr('role', '==', 'admin') | sort(attribute='caught_up', reverse=true) | map(attribute='host') | list }}
_pathmesh_writers: >-
  {{ _pathmesh_members | selectattr('host', 'in', ansible_play_batch) | selectattr('role', 'in', ['admin', 'editor'])
     | sort(attribute='caught_up', reverse=true) | map(attribute='host') | list }}

_pathmesh_packages: "{{ query('ansible.builtin.fileglob', pathmesh_package_dir ~ '/pathmesh_*deb' ~ _pathmesh_state.debian ~ '_*.deb') }}"
_pathmesh_package_copy: /var/cache/pathmesh-ansible.deb
_pathmesh_name_option: "{{ ['--name', pathmesh_node_name] if pathmesh_node_name else [] }}"

_pathmesh_endpoint: "tcp://{{ '[' ~ pathmesh_address ~ ']' if ':' in pathmesh_address else pathmesh_address }}"
_pathmesh_addresses:
  advertise: "{{ _pathmesh_endpoint }}:{{ pathmesh_settings.get('gossip', {}).get('listen', '7946').split(':')[-1] }}"
  join_advertise: "{{ _pathmesh_endpoint }}:{{ pathmesh_settings.get('gossip', {}).get('join_listen', '7947').split(':')[-1] }}"
# Without a mode in the file, `init` and `join` choose one, and an existing node keeps the one that it has stored.
_pathmesh_mode: "{{ _pathmesh_state.mode if pathmesh_mode == 'auto' else pathmesh_mode }}"
_pathmesh_base_tables:
  gossip: "{{ _pathmesh_state.ipv6_listeners | combine(_pathmesh_addresses if pathmesh_address else _pathmesh_state.addresses) }}"
  multipath: "{{ {'mode': _pathmesh_mode} if _pathmesh_mode else {} }}"
_pathmesh_tables: "{{ _pathmesh_base_tables | combine(pathmesh_settings, recursive=true) }}"
