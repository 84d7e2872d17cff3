# Runs the tasks in the file raftvip_step, which restart the daemon, without costing the quorum.
# Voters that never have one to spare only have to answer. A pair also waits for its third vote,
# and hybrid nodes wait for their start-up delays. The first wait reads JSON, because the program may be 1.1.0.
- name: Wait until the cluster can spare a voter
  ansible.builtin.shell: raftvip status --json || true
  register: raftvip_before
  vars:
    cluster: "{{ (raftvip_before.stdout | default('{}', true) | from_json).cluster | default({}) }}"
    tiebreak: "{{ (raftvip_before.stdout | default('{}', true) | from_json).tiebreak | default({}) }}"
    problems: "{{ (raftvip_before.stdout | default('{}', true) | from_json).problems | default([], true) }}"
  until:
    - cluster.tolerates | default(0) > 0 or cluster.reachable | default(0) == cluster.voters | default(-1)
    - not tiebreak.pending | default(false)
    - "'startup-delay' not in problems | map(attribute='code')"
  retries: "{{ raftvip_retries }}"
  delay: 1
  changed_when: false

- name: Take the step
  ansible.builtin.include_tasks: "{{ raftvip_step }}"

- name: Wait until the node votes, and is eligible if it was before
  ansible.builtin.command: raftvip status --wait {{ raftvip_retries }}s {{ '' if was_eligible else '--allow-ineligible' }}
  changed_when: false
  vars:
    before: "{{ raftvip_before.stdout | from_json }}"
    was_eligible: "{{ before.node.id in before.nodes | default([], true) | selectattr('eligible') | map(attribute='id') }}"
