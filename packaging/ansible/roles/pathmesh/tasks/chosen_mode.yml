# `init` and `join` add a line to the settings if they choose monitor mode. Unless it is put in the template's place now, the next run
# would rewrite the file and restart the agent.
- name: Read the mode of the new node
  ansible.builtin.script:
    cmd: inspect_host.py
    executable: /usr/bin/python3
  changed_when: false
  register: _pathmesh_new_node

- name: Record the mode of the new node
  ansible.builtin.set_fact:
    _pathmesh_state: "{{ _pathmesh_state | combine({'mode': (_pathmesh_new_node.stdout_lines | last | from_json).mode}) }}"

- name: Write the settings with that mode
  ansible.builtin.import_tasks: settings.yml
