# machine.sh CGROUP DIR NAME FILES DISK: become systemd, process 1 of a machine that has the files
# below FILES and keeps its changes in memory, at DIR. The caller has made the process, mount,
# IPC and UTS namespaces, and the network namespace is that of a host of the lab.
# DISK is empty, or is /dev/.disk of the machine's previous boot.
set -e
if [ "$1" != in ]; then
	echo 0 >"$1/cgroup.procs"
	exec unshare --cgroup sh "$0" in "$2" "$3" "$4" "$5"
fi
top=$2 name=$3 files=$4 disk=$5 root=$2/root
mount -t tmpfs -o mode=755 tmpfs "$top"
mkdir "$top/upper" "$top/work" "$root"
[ -z "$disk" ] || cp -a "$disk/." "$top/upper"
mount -t overlay -o "lowerdir=$files,upperdir=$top/upper,workdir=$top/work" overlay "$root"

# What is global in the kernel is not the machine's: of /proc/sys it may change its network.
mount -t proc proc "$root/proc"
mount --bind "$root/proc/sys" "$root/proc/sys"
mount --bind "$root/proc/sys/net" "$root/proc/sys/net"
mount -o remount,bind,ro "$root/proc/sys"
mount -t sysfs sysfs "$root/sys"
[ ! -d "$root/sys/class/dmi" ] || mount -t tmpfs tmpfs "$root/sys/class/dmi" # the lab is in no cloud
mount -t cgroup2 cgroup2 "$root/sys/fs/cgroup"
mount -t bpf bpf "$root/sys/fs/bpf"
mount -t tmpfs -o mode=755 tmpfs "$root/dev"
for node in null zero full random urandom tty; do
	: >"$root/dev/$node"
	mount --bind "/dev/$node" "$root/dev/$node"
done
mkdir "$root/dev/pts" "$root/dev/shm" "$root/dev/.disk"
mount --bind "$top/upper" "$root/dev/.disk"
mount -t devpts -o newinstance,ptmxmode=0666,mode=620 devpts "$root/dev/pts"
mount -t tmpfs -o mode=1777 tmpfs "$root/dev/shm"
ln -s pts/ptmx "$root/dev/ptmx"
ln -s /proc/self/fd "$root/dev/fd"
mount -t tmpfs -o mode=755 tmpfs "$root/run"
mount -t tmpfs -o mode=1777 tmpfs "$root/tmp"

if [ -z "$disk" ]; then
	# No service that somebody has enabled out here, and none that is about hardware.
	rm -rf "$root/etc/systemd/system" "$root/var/log/journal" "$root/etc/raftvip" "$root/var/lib/raftvip"
	rm -f "$root/usr/sbin/policy-rc.d" # of images for containers: packages start and stop nothing
	mkdir -p "$root/etc/systemd/system"
	for unit in systemd-udevd.service systemd-udev-trigger.service systemd-udevd-kernel.socket systemd-udevd-control.socket \
		systemd-modules-load.service systemd-sysctl.service systemd-binfmt.service systemd-hwdb-update.service \
		systemd-networkd.service systemd-resolved.service systemd-timesyncd.service systemd-firstboot.service \
		systemd-logind.service systemd-update-utmp.service getty.target dbus.service dbus.socket sys-kernel-debug.mount \
		sys-kernel-tracing.mount dev-hugepages.mount; do
		ln -s /dev/null "$root/etc/systemd/system/$unit"
	done
	# A network manager would start this target. At a shutdown, it keeps the firewall until the services have stopped.
	mkdir "$root/etc/systemd/system/multi-user.target.wants"
	ln -s /lib/systemd/system/network.target "$root/etc/systemd/system/multi-user.target.wants/"
	: >"$root/etc/fstab"
	tr -d - </proc/sys/kernel/random/uuid >"$root/etc/machine-id"
	echo "$name" >"$root/etc/hostname"
else
	cat /proc/sys/kernel/random/uuid >"$top/boot_id"
	mount --bind "$top/boot_id" "$root/proc/sys/kernel/random/boot_id"
fi
hostname "$name"

mkdir "$root/run/outside"
cd "$root"
pivot_root . run/outside
umount -l /run/outside
rmdir /run/outside
exec env -i container=netlab PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
	/lib/systemd/systemd --unit=multi-user.target </dev/null
