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

# suite NAME PROGRAM PATTERN
suite() {
	echo "vmtest: begin $1 $(uname -r)"
	# Through a pipe, so that a test does not wait for the serial line.
	{ "$2" -test.v -test.parallel 1 -test.run "$3" 2>&1; echo "vmtest: end $1 $?"; } | cat
}

finish() {
	sleep 1 # the serial line drains
	reboot -f
}

