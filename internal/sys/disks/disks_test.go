package disks

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

const (
	rootDisk = "20 1 8:1 / / rw shared:1 - ext4 /dev/sda1 rw\n21 20 0:5 / /run rw - tmpfs  rw\n"
	second   = "30 20 8:16 / /srv rw shared:9 - ext4 /dev/sdb rw,data=ordered\n"
)

func machine(mounts, fstab, link string) fstest.MapFS {
	root := fstest.MapFS{"proc/self/mountinfo": {Data: []byte(mounts)}, "etc/fstab": {Data: []byte(fstab)}}
	if link != "" {
		root[link] = &fstest.MapFile{}
	}
	return root
}

func TestMounted(t *testing.T) {
	for name, c := range map[string]struct{ mounts, fstab, link, want string }{
		"only the root":        {},
		"a second disk":        {mounts: second, want: "/srv"},
		"and its bind mount":   {mounts: second + "31 20 8:16 /a /export rw - ext4 /dev/sdb rw", want: "/srv"},
		"read-only":            {mounts: "30 20 8:16 / /srv ro - ext4 /dev/sdb ro"},
		"read-only in sandbox": {mounts: "30 20 8:16 / /home/a ro - ext4 /dev/sdb rw", want: "/home/a"},
		"NFS":                  {mounts: "30 20 0:50 / /srv rw - nfs4 nas:/srv rw"},
		"zram":                 {mounts: "30 20 252:0 / /var/log rw - ext4 /dev/zram0 rw"},

		"in fstab":               {mounts: second, fstab: "UUID=1 /srv/ ext4 defaults,nofail 0 2"},
		"in fstab, three fields": {mounts: second, fstab: "/dev/sdb /srv ext4"},
		"in fstab, with a space": {mounts: `30 20 8:16 / /my\040disk rw - xfs /dev/sdb rw`, fstab: `/dev/sdb /my\040disk xfs defaults`},
		"noauto":                 {mounts: second, fstab: "/dev/sdb /srv ext4 noatime,noauto", want: "/srv"},
		"a comment":              {mounts: second, fstab: "#/dev/sdb /srv ext4 defaults", want: "/srv"},
		"wanted by a service":    {mounts: second, fstab: "/dev/sdb /srv ext4 x-systemd.wanted-by=app.service", want: "/srv"},
		"bound in fstab": {
			mounts: second + "31 20 8:16 / /export rw - ext4 /dev/sdb rw", fstab: "/srv /export none bind",
			link: "run/systemd/generator/local-fs.target.requires/export.mount", want: "/srv",
		},

		"an enabled unit":     {mounts: "30 20 8:16 / /mnt/my-disk rw - ext4 /dev/sdb rw", link: `etc/systemd/system/multi-user.target.wants/mnt-my\x2ddisk.mount`},
		"a generated unit":    {mounts: second, link: "run/systemd/generator.late/local-fs.target.requires/srv.mount"},
		"a disabled unit":     {mounts: second, link: "etc/systemd/system/srv.mount", want: "/srv"},
		"a hook's own target": {mounts: second, link: "etc/systemd/system/owner.target.wants/srv.mount", want: "/srv"},
		"an automount":        {mounts: "29 20 0:40 / /srv rw - autofs systemd-1 rw\n" + second, fstab: "/dev/sdb /srv ext4 noauto,x-systemd.automount"},
		"a map of autofs":     {mounts: "29 20 0:40 / /misc rw - autofs auto.misc rw\n30 29 8:16 / /misc/usb rw - ext4 /dev/sdb rw"},
		"beside an automount": {mounts: "29 20 0:40 / /sr rw - autofs systemd-1 rw\n" + second, want: "/srv"},

		"a bind mount of the root": {mounts: "30 20 8:1 /data /srv rw - ext4 /dev/sda1 rw"},
		"btrfs":                    {mounts: "30 20 0:33 /@a /srv rw - btrfs /dev/sdb rw", want: "/srv"},
		"a subvolume of the boot":  {mounts: "29 20 0:33 /@h /home rw - btrfs /dev/sdb rw\n30 20 0:33 /@a /srv rw - btrfs /dev/sdb rw", fstab: "/dev/sdb /home btrfs subvol=@h"},
		"a pool":                   {mounts: "30 20 0:60 / /tank rw - zfs tank rw\n31 30 0:61 / /tank/a rw - zfs tank/a rw", want: "/tank"},
		"the system's pool":        {mounts: "30 20 0:60 / /usr rw - zfs rpool/usr rw\n31 20 0:61 / /srv rw - zfs rpool/srv rw"},

		"a snap":                {mounts: "30 20 7:0 / /snap/core/1 ro - squashfs /dev/loop0 ro"},
		"a container's layer":   {mounts: "30 20 253:4 / /var/lib/docker/devicemapper/mnt/1f rw - xfs /dev/dm-4 rw"},
		"a pod's volume":        {mounts: "30 20 8:32 / /var/lib/kubelet/pods/1/volumes/a rw - ext4 /dev/sdc rw"},
		"Docker on the disk":    {mounts: "30 20 147:0 / /var/lib/docker rw - ext4 /dev/drbd0 rw", want: "/var/lib/docker"},
		"a volume on the disk":  {mounts: "30 20 147:0 / /var/lib/docker/volumes/a/_data rw - ext4 /dev/drbd0 rw", want: "/var/lib/docker/volumes/a/_data"},
		"a pod uses the disk":   {mounts: "29 20 8:16 /a /var/lib/kubelet/pods/1/a rw - ext4 /dev/sdb rw\n" + second, want: "/srv"},
		"inside of a container": {mounts: "30 20 8:16 /c/hosts /etc/hosts rw - ext4 /dev/sdb rw\n31 20 8:16 /v /var/lib/raftvip rw - ext4 /dev/sdb rw"},
	} {
		table := Table{Root: machine(rootDisk+c.mounts, c.fstab, c.link)}
		if got, err := table.Mounted(); err != nil || !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%s: Mounted() = %q, %v, want %q", name, got, err, c.want)
		}
	}
}

func TestOnlyAPoolOfTheBootIsLocal(t *testing.T) {
	const mounts = "30 20 0:60 / /tank rw - zfs tank rw\n31 30 0:61 / /tank/a rw - zfs tank/a rw\n"
	const pair = "\x00\x00\x00\x20\x00\x00\x00\x20\x00\x00\x00\x04name\x00\x00\x00\x09\x00\x00\x00\x01\x00\x00\x00"
	for name, c := range map[string]struct{ cache, imported, want string }{
		"imported by the boot":      {pair + "\x04tank", "16480097184", ""},
		"imported by a hook":        {pair + "\x04tank", "56480097184", "/tank"},
		"cachefile=none":            {"", "16480097184", "/tank"},
		"a pool with a longer name": {pair + "\x05tank2\x00\x00\x00", "16480097184", "/tank"},
	} {
		root := machine(rootDisk+mounts, "", "")
		root["etc/zfs/zpool.cache"] = &fstest.MapFile{Data: []byte(c.cache)}
		root["proc/spl/kstat/zfs/tank/iostats"] = &fstest.MapFile{Data: []byte("25 1 0x01 18 4896 " + c.imported + " 1560546720495438\nname type data\n")}
		table := Table{Root: root, poolsMounted: 20 * time.Second}
		if got, err := table.Mounted(); err != nil || !slices.Equal(got, strings.Fields(c.want)) {
			t.Errorf("%s: Mounted() = %q, %v, want %q", name, got, err, c.want)
		}
	}
}

func TestMountedFollowsChanges(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		root := machine(rootDisk, "", "")
		table := Table{Root: root}
		want := func(when string, points ...string) {
			if got, err := table.Mounted(); err != nil || !slices.Equal(got, points) {
				t.Errorf("%s: Mounted() = %q, %v, want %q", when, got, err, points)
			}
		}
		want("at first")
		root["proc/self/mountinfo"].Data = []byte(rootDisk + second)
		want("after a mount", "/srv")
		root["etc/fstab"].Data = []byte("/dev/sdb /srv ext4 defaults")
		time.Sleep(bootFor)
		want("after an edit of fstab")
		delete(root, "proc/self/mountinfo")
		if _, err := table.Mounted(); err == nil {
			t.Error("Mounted() succeeds without /proc")
		}
	})
}

func TestServiceReadsTheMountsOfItsManager(t *testing.T) {
	root := machine("own", "", "")
	if got, _ := readMounts(root, true); string(got) != "own" {
		t.Errorf("readMounts with a hidden process 1 = %q, want its own", got)
	}
	root["proc/1/mountinfo"] = &fstest.MapFile{Data: []byte("manager's")}
	if got, _ := readMounts(root, true); string(got) != "manager's" {
		t.Errorf("readMounts = %q, want the manager's", got)
	}
}
