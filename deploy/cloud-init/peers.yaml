#cloud-config
# User data for all founding nodes, whose addresses are known beforehand. They may boot in any order.
# Replace CLUSTER_SECRET, PACKAGE_URL, PACKAGE_SHA256 and the addresses: docs/cloud-init.md.
write_files:
  - path: /etc/raftvip/secret
    permissions: "0600"
    content: "CLUSTER_SECRET"
  - path: /etc/raftvip/raftvip.conf
    permissions: "0640"
    content: |
      raft {
          peers 192.0.2.11 192.0.2.12 192.0.2.13
          # Two peers are enough with "fencing provider", or with a bucket; see docs/cloud-init.md.
          # tiebreak s3://BUCKET/raftvip
          secret_file /etc/raftvip/secret
      }
      vrrp_instance VI_1 {
          virtual_router_id 51
          virtual_ipaddress {
              192.0.2.10/24
          }
      }
runcmd:
  # cloud-init joins these lines to one script, which would otherwise go on after a wrong checksum.
  - set -e
  - curl --fail --silent --show-error --location --retry 5 --output /run/raftvip.deb "PACKAGE_URL"
  - echo "PACKAGE_SHA256  /run/raftvip.deb" | sha256sum --check
  # dpkg keeps the file from above, and the package starts a node that has a configuration.
  - dpkg --force-confold --install /run/raftvip.deb
  - rm /run/raftvip.deb
