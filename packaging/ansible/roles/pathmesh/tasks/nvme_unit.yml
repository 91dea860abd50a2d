- name: Look for nvme-cli
  ansible.builtin.stat:
    path: /usr/sbin/nvme
  register: _pathmesh_nvme_cli

- name: Install nvme-cli
  ansible.builtin.apt:
    name: nvme-cli
    update_cache: true
    cache_valid_time: 3600
    install_recommends: false
  when: not ansible_check_mode and not _pathmesh_nvme_cli.stat.exists

- name: Report the installation of the NVMe unit in check mode
  ansible.builtin.debug:
    msg: pathmesh-nvme.service would be installed
  when: ansible_check_mode and (_pathmesh_pending_install is changed or not _pathmesh_nvme_cli.stat.exists)
  changed_when: true
  register: _pathmesh_pending_unit

- name: Install the NVMe unit
  ansible.builtin.command:
    argv: "{{ ['/usr/bin/pathmesh', 'storage', 'install-nvme-unit', '--json'] + (['--dry-run'] if ansible_check_mode else []) }}"
  when: _pathmesh_pending_unit is skipped
  check_mode: false
  register: _pathmesh_unit
  changed_when: _pathmesh_unit.get('rc') == 0 and (_pathmesh_unit.stdout | from_json).steps | length > 0
