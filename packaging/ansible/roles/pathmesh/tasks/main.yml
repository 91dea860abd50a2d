- name: Inspect the hosts
  ansible.builtin.import_tasks: inspect.yml

- name: Install the package
  ansible.builtin.import_tasks: install.yml

- name: Prepare the boot for NVMe/TCP
  ansible.builtin.include_tasks: nvme_unit.yml
  when: pathmesh_nvme_unit | bool

- name: Write the settings
  ansible.builtin.import_tasks: settings.yml

- name: Create the cluster
  ansible.builtin.command:
    argv: "{{ ['/usr/bin/pathmesh', 'init', '--no-start', '--cluster', pathmesh_cluster_name] + _pathmesh_name_option }}"
  when: not ansible_check_mode and inventory_hostname in _pathmesh_founder and _pathmesh_may_create
  changed_when: true
  register: _pathmesh_init

- name: Keep the mode of the first node
  ansible.builtin.include_tasks: chosen_mode.yml
  when: _pathmesh_init is changed

- name: Start the agents of the existing nodes
  ansible.builtin.include_tasks: agent.yml
  when: _pathmesh_state.member or _pathmesh_init is changed

- name: Join the cluster
  ansible.builtin.include_tasks: join.yml
  when: not ansible_check_mode and not _pathmesh_state.member

- name: Report the new nodes in check mode
  ansible.builtin.debug:
    msg: >-
      {{ inventory_hostname }} would {{ 'create' if inventory_hostname in _pathmesh_founder and _pathmesh_may_create else 'join' }}
      the cluster {{ pathmesh_cluster_name }}
  when: ansible_check_mode and not _pathmesh_state.member
  changed_when: true

- name: Apply the configuration file
  ansible.builtin.include_tasks: config.yml
  when: pathmesh_config_file | length > 0
