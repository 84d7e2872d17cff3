package survey

import (
	"net/netip"
	"testing"

	"github.com/prometheus/procfs"
)

func TestShareServer(t *testing.T) {
	nas := netip.MustParseAddr("10.0.2.11")
	mounts := []*procfs.MountInfo{
		{MountPoint: "/"}, {MountPoint: "/mnt/nas", FSType: "autofs"},
		{MountPoint: "/mnt/nas", SuperOptions: map[string]string{"addr": "10.0.2.11"}}, {MountPoint: "/mnt/nas/local"},
	}
	for dir, want := range map[string]netip.Addr{"/mnt/nas": nas, "/mnt/nas/cells": nas, "/mnt/nas2": {}, "/mnt/nas/local/cells": {}} {
		if got := shareServer(mounts, dir); got != want {
			t.Errorf("%s: %v, want %v", dir, got, want)
		}
	}
}
