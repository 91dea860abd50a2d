- name: Require an admin node
  ansible.builtin.fail:
    msg: >-
      {{ inventory_hostname }} cannot join, because no admin node of the cluster {{ pathmesh_cluster_name }} is reachable and running.
      Start the agent on an admin node, and make sure that its host is in the group {{ pathmesh_group }}
  when: not _pathmesh_sponsors

# The token travels only in a module's output and in standard input, and every task that handles it has no_log. That also hides errors,
# so separate tasks report the commands' standard error, which never contains the token.
- name: Create a token for one host
  ansible.builtin.command:
    argv: [/usr/bin/pathmesh, token, create, --json, --ttl, 10m, --role, "{{ pathmesh_node_role }}"]
  delegate_to: "{{ _pathmesh_sponsors[0] }}"
  no_log: true
  changed_when: true
  failed_when: false
  register: _pathmesh_token

- name: Report why no token was created
  ansible.builtin.fail:
    msg: "{{ _pathmesh_token.stderr | default('`pathmesh token create` could not be run') }}"
  when: _pathmesh_token.get('rc') != 0

- name: Join with the token
  ansible.builtin.command:
    argv: "{{ ['/usr/bin/pathmesh', 'join', '-', '--no-start'] + _pathmesh_name_option }}"
    stdin: "{{ (_pathmesh_token.stdout | from_json).token }}"
  no_log: true
  changed_when: _pathmesh_join.get('rc') == 0
  failed_when: false
  register: _pathmesh_join

- name: Revoke the unused token
  ansible.builtin.command:
    argv: [/usr/bin/pathmesh, token, revoke, "{{ (_pathmesh_token.stdout | from_json).id }}"]
  delegate_to: "{{ _pathmesh_sponsors[0] }}"
  when: _pathmesh_join.get('rc') != 0
  no_log: true
  changed_when: true
  failed_when: false

- name: Report why the host could not join
  ansible.builtin.fail:
    msg: "{{ _pathmesh_join.stderr | default('`pathmesh join` could not be run') }}"
  when: _pathmesh_join.get('rc') != 0

- name: Keep the mode of the new node
  ansible.builtin.import_tasks: chosen_mode.yml

- name: Start the agent of the new node
  ansible.builtin.import_tasks: agent.yml
