#!/usr/bin/env bash
# fetch.sh kernel|userland|system RELEASE ARCH DIR
#
# Makes DIR with files.cpio, a part of an initramfs, and for a kernel with vmlinuz. Packages come
# from the Debian mirror that this machine uses, checked by apt. Nothing is installed.
set -euo pipefail
part=$1 release=$2 arch=$3 dir=$4

programs="busybox-static bash kmod util-linux iproute2 nftables keepalived libteam-utils nfs-kernel-server"
modules="veth bridge nf_tables nft_counter nft_meta_bridge sch_ingress sch_tbf sch_netem cls_bpf unix_diag tun
	macvlan ipvlan 8021q bonding team team_mode_activebackup dummy vrf vxlan nfsd nfsv3 nfsv4
	overlay inet_diag tcp_diag nf_conntrack_netlink nft_chain_nat nft_ct nft_fib_ipv4 nft_redir ip_vs ip_vs_sh"
services=systemd-sysv,iproute2,procps,kmod,nftables,curl,keepalived,ipvsadm,nginx,haproxy,postgresql,redis-server

work=$dir.part
rm -rf "$work"
mkdir -p "$work"/{lists/partial,archives/partial,tree,out}
trap 'rm -rf "$work"' EXIT
cd "$work"

mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
[ -n "$mirror" ] || { echo "apt knows no mirror of Debian: run apt-get update" >&2; exit 1; }
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg target=Packages] $mirror $release main" > sources.list
touch status
apt=(-o Dir::Etc::SourceList="$work/sources.list" -o Dir::Etc::SourceParts=/dev/null -o Dir::State="$work"
	-o Dir::State::Status="$work/status" -o Dir::Cache="$work" -o Dir::Cache::pkgcache=pkgcache.bin
	-o APT::Architecture="$arch" -o APT::Architectures="$arch" -o Acquire::Retries=3)
apt-get "${apt[@]}" --error-on=any update

userland() {
	apt-get "${apt[@]}" install --yes --download-only --no-install-recommends $programs
	for deb in archives/*.deb; do
		case $deb in archives/perl* | archives/*python*) ;; *) dpkg-deb --extract "$deb" tree ;; esac
	done
	rm -rf tree/usr/share tree/usr/lib/*/{gconv,perl}
}

# system installs Debian below /debian, for tests that boot machines with systemd. It needs root.
system() {
	debootstrap --variant=minbase --arch="$arch" --include="$services" "$release" tree/debian "$mirror"
	rm -rf tree/debian/{usr/share/{doc,locale,man}/*,var/cache/apt/archives/*.deb,var/lib/apt/lists/*}
}

# with_parts prints a package and the versioned linux-* packages that it depends on: newer
# releases have the image and the modules in packages of their own.
with_parts() {
	echo "$1"
	for p in $(apt-cache "${apt[@]}" depends --important "$1" | grep -oP 'Depends: \Klinux-[a-z-]+-\d\S+'); do
		with_parts "$p"
	done
}

kernel() {
	apt-get "${apt[@]}" download $(with_parts "linux-image-cloud-$arch" | sort -u)
	for deb in *.deb; do dpkg-deb --extract "$deb" all; done
	cp "$(find all -type f -name 'vmlinuz*' -size +1M -print -quit)" out/vmlinuz
	from=$(dirname "$(find all -name modules.order -print -quit)")
	version=$(basename "$from")
	to=tree/lib/modules/$version
	mkdir -p "$to"
	cp "$from"/modules.{order,builtin}* "$to"
	for m in $modules crc32c_generic; do add_module "$m"; done
	depmod --basedir tree "$version"
}

# add_module copies a module, unpacked, with those that it needs. One that is not there is built
# in, or the tests say that the kernel lacks it.
add_module() {
	local file
	file=$(find "$from" -name "${1//[-_]/[-_]}.ko*" -print -quit)
	if [ -n "$file" ] && [ ! -e "$to/$1.ko" ]; then
		xzcat --force "$file" > "$to/$1.ko"
		for needed in $(modinfo --field depends "$to/$1.ko" | tr , ' '); do add_module "$needed"; done
	fi
}

"$part"
(cd tree && find . | cpio --quiet -oH newc --owner 0:0) > out/files.cpio
mv out "$dir"
