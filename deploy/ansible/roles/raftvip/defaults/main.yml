# The .deb or .rpm file on the control node. Required.
raftvip_package_file: ""
# What "raftvip secret new" prints. Required.
raftvip_secret: ""

# The inventory group with all members of the cluster. They reach each other at their host variable
# raftvip_address, else at ansible_host, else by their names in the inventory.
raftvip_group: raftvip
# The flags of "raftvip set", such as {prefer: lb1, drain: 30s}. An empty value restores a default.
raftvip_settings: {}
# Further keywords of the raft block, such as {tiebreak: lan}.
raftvip_raft: {}
# A witness votes and never owns an address.
raftvip_witness: false

# The lines of virtual_ipaddress, such as "192.0.2.10/24" or "192.0.2.10/24 dev eth1".
raftvip_vips: []
raftvip_priority: 100
# The systemd services that the owner must have up, such as [haproxy].
raftvip_services: []
# The keywords of a vrrp_script for each name, such as {lb: {script: /usr/bin/pgrep nginx, fall: 2}}.
raftvip_checks: {}
# Further text of raftvip.conf, such as a whole keepalived.conf. A witness does not get it.
raftvip_config: ""

# How often to ask a node, a second apart, before the play fails.
raftvip_retries: 60
