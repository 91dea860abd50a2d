# Example playbook. See docs/how-to/nodes.md#deploy-with-ansible for an inventory.
- name: Set up the Pathmesh cluster
  hosts: pathmesh
  become: true
  gather_facts: false
  roles:
    - role: pathmesh
