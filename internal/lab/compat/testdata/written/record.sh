#!/bin/bash
# record.sh PROGRAM ARCHIVE runs a two-node cluster of the raftvip binary PROGRAM and packs what it
# wrote: both data directories, a backup if the version has them, and the cluster's own JSON reports.
#
#   git worktree add /tmp/old COMMIT && go -C /tmp/old build -o /tmp/raftvip-old ./cmd/raftvip
#   sudo ./record.sh /tmp/raftvip-old COMMIT.tar.gz
#
# It needs root, iproute2 and curl, and runs in private namespaces. It takes up to five minutes,
# because Raft looks for a due snapshot only every two to four minutes.
set -euo pipefail
program=$(realpath "$1") archive=$(realpath "$2")
[ -n "${RECORD_INSIDE:-}" ] ||
	RECORD_INSIDE=1 exec unshare --net --mount --pid --fork --kill-child --mount-proc "$0" "$program" "$archive"

mount -t tmpfs tmpfs /run
mkdir /run/out && cd /run/out
# A data directory records its machine. Keep this machine's identifiers out of the archive.
echo 0123456789abcdef0123456789abcdef >/run/machine-id
[ ! -e /etc/machine-id ] || mount --bind /run/machine-id /etc/machine-id
echo 01234567-89ab-cdef-0123-456789abcdef >/run/boot_id
mount --bind /run/boot_id /proc/sys/kernel/random/boot_id
[ ! -d /sys/class/dmi ] || mount -t tmpfs tmpfs /sys/class/dmi

on() { nsenter --net="/run/netns/$1" "$program" --config "/run/$1.conf" "${@:2}"; }
has() { "$program" --help | grep "^  $1 " >/dev/null; }
retry() { for _ in $(seq 300); do "$@" && return; sleep 1; done; return 1; }
start() { nsenter --net="/run/netns/$1" "$program" --config "/run/$1.conf" run 2>"/run/$1.log" & }
trap 'tail -n 20 /run/lb?.log >&2' ERR

ownership=together group=()
if "$program" drain --help | grep -e --group >/dev/null; then ownership=separate group=(--group web); fi

ip netns add lb1 && ip netns add lb2
ip link add eth0 netns lb1 type veth peer name eth0 netns lb2
for i in 1 2; do
	ip -n lb$i link set lo up && ip -n lb$i link set eth0 up && ip -n lb$i addr add 192.0.2.$i/24 dev eth0
	cat >/run/lb$i.conf <<END
raft {
	node_id lb$i
	advertise 192.0.2.$i:7355
	data_dir /run/out/lb$i
	socket /run/lb$i.sock
	heartbeat_timeout 1s
	ownership $ownership
	guard off
}
vrrp_instance web {
	interface eth0
	virtual_router_id 51
	virtual_ipaddress {
		192.0.2.10/24
	}
}
vrrp_instance db {
	interface eth0
	virtual_router_id 52
	virtual_ipaddress {
		192.0.2.20/24
	}
}
END
done

token=$(on lb1 init | grep -o 'rvt1\.[^ ]*' | tail -n 1)
start lb1
retry on lb1 token create --ttl 24h --uses 3 >/dev/null
retry on lb2 join 192.0.2.1 --token "$token" >/dev/null
start lb2
retry on lb1 transfer lb2 "${group[@]}"
retry on lb1 transfer lb1 "${group[@]}"
on lb1 vip add 192.0.2.11/24@eth0 --instance web

# A snapshot is due after 1024 log entries.
for _ in $(seq 530); do for drained in true false; do
	printf 'next\nunix-socket /run/lb1.sock\nurl http://raftvip/v1/leader/drain\nfail\n'
	printf 'data {"node":"lb2","drained":%s}\n' $drained
done; done | tail -n +2 | curl --silent --show-error --config - >/dev/null
snapshot() { find "$1" -name state.bin -not -path '*.tmp/*' | grep . >/dev/null; }
retry snapshot lb1
retry snapshot lb2

# These changes are only in the log, after the snapshot.
on lb1 token create --ttl 24h --uses 5 >/dev/null
on lb1 vip add 192.0.2.21/24@eth0 --instance db
retry on lb1 transfer lb2 "${group[@]}"
on lb1 drain lb1
if [ $ownership = separate ]; then on lb1 drain lb2 --group db --force; fi
sleep 5

on lb1 status --json >status.json || [ -s status.json ]
on lb1 history --json >history.json
on lb1 token list --json >tokens.json
on lb1 vip list --json >vips.json
if has backup; then on lb1 backup --with-secret backup; fi
kill $(jobs -p)
wait
tar --create --gzip --sort=name --owner=0 --group=0 --numeric-owner --file "$archive" -- *
