# Two nodes. docs/ansible.md lists all variables.
raftvip:
  hosts:
    lb1: {ansible_host: 192.0.2.11}
    lb2: {ansible_host: 192.0.2.12}
  vars:
    raftvip_package_file: "{{ inventory_dir }}/raftvip.deb"
    # The file may be encrypted with ansible-vault.
    raftvip_secret: "{{ lookup('ansible.builtin.file', inventory_dir + '/secret') }}"
    raftvip_vips: [192.0.2.10/24]
    # A register, such as ssh://raftvip@nas.example.net, is safer: see docs/pair.md.
    raftvip_raft: {tiebreak: lan}
    raftvip_settings: {prefer: lb1}
    raftvip_services: [haproxy]
