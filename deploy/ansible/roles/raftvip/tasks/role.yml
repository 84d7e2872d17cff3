- name: Ask for the node's role
  ansible.builtin.shell: raftvip status --json || true
  register: raftvip_joined
  changed_when: false
  check_mode: false

- name: Check that the node has the role of the inventory
  ansible.builtin.assert:
    that: member.role | default('') != ('voter' if raftvip_witness | bool else 'witness')
    fail_msg: this node has joined as a {{ member.role | default('') }}; to change raftvip_witness, run "raftvip reset" on it, and repeat the play
    quiet: true
  vars:
    status: "{{ raftvip_joined.stdout | default('{}', true) | from_json }}"
    member: "{{ status.nodes | default([], true) | selectattr('id', 'eq', status.node.id | default('')) | first | default({}) }}"
