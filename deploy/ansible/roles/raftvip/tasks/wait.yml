# The exit code of status is about the whole cluster, so the task reads this node's own entry.
# "failed_when: false" would not do: it also hides that the retries have run out.
# "status --wait" would ask too much: a reload needs no spare voter.
- name: Wait until the node votes
  ansible.builtin.shell: raftvip status --json || true
  register: raftvip_status
  vars:
    status: "{{ raftvip_status.stdout | default('{}', true) | from_json }}"
    member: "{{ status.nodes | default([], true) | selectattr('id', 'eq', status.node.id | default('')) | first | default({}) }}"
  until:
    - member.role | default('') in ['voter', 'witness']
    - member.alive and status.cluster.leader != ''
  retries: "{{ raftvip_retries }}"
  delay: 1
  changed_when: false
