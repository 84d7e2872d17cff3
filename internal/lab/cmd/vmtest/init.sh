#!/bin/busybox sh
# Process 1 of a guest. A call of "suite" for each suite, and one of "finish", are appended.
/bin/busybox mkdir -p /proc /sys /dev /run /tmp /var /applets
/bin/busybox --install -s /applets
export PATH=/usr/sbin:/usr/bin:/sbin:/bin:/applets
ln -s bash /bin/sh
rm -rf /var/run
ln -s /run /var/run
mount -t proc proc /proc
mount -t sysfs sysfs /sys
mount -t devtmpfs devtmpfs /dev
mount -t tmpfs tmpfs /tmp
mount -t tmpfs -o mode=755 tmpfs /run
mount -t bpf bpf /sys/fs/bpf
mount -t cgroup2 cgroup2 /sys/fs/cgroup
echo root:x:0:0::/:/bin/sh > /etc/passwd
echo root:x:0: > /etc/group
ip link set lo up

export RAFTVIP_NETNS=1 RAFTVIP_VM=1 RAFTVIP_BINARY=/raftvip

# in_debian runs a test program with /debian as the root of its mount namespace, which pivot_root needs.
in_debian() {
	ln -f "$1" /raftvip /debian/
	modprobe ip_vs # a machine cannot load modules
	# The archive gives every file to root.
	chroot /debian /bin/sh -c 'chown -R redis: /etc/redis /var/l*/redis; chown -R postgres: /etc/postgresql /var/l*/postgresql'
	RAFTVIP_BUILD_DIR=/built RAFTVIP_RECIPE_EVENTS=. /usr/bin/unshare --mount /bin/bash -ec '
		mount --bind /debian /debian
		cd /debian
		for dir in proc sys dev run tmp; do mount --rbind /$dir $dir; done
		mount --move . /
		exec chroot . /usr/bin/env -C /src/internal/lab/e2e "$@"' bash "$@"
}

# suite NAME PROGRAM PATTERN [WRAPPER]
suite() {
	echo "vmtest: begin $1 $(uname -r)"
	# Through a pipe, so that a test does not wait for the serial line.
	{ $4 "$2" -test.v -test.parallel 1 -test.run "$3" 2>&1; echo "vmtest: end $1 $?"; } | cat
}

finish() {
	sleep 1 # the serial line drains
	reboot -f
}

