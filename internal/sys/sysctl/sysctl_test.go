package sysctl

import (
	"testing"
	"testing/fstest"
)

func TestTheLastFileDecidesAtBoot(t *testing.T) {
	root := fstest.MapFS{}
	for _, step := range []struct{ file, text, want string }{
		{"etc/sysctl.d/10-a.conf", "#net.ipv4.ip_nonlocal_bind=1\nnet.ipv6.ip_nonlocal_bind=1", ""},
		{"usr/lib/sysctl.d/30-b.conf", "-net/ipv4/ip_nonlocal_bind = 1\n", "1"},
		{"etc/sysctl.d/30-b.conf", "", ""},
		{"etc/sysctl.conf", "net.ipv4.ip_nonlocal_bind=1", ""},
		{"etc/sysctl.d/99-sysctl.conf", "net.ipv4.ip_nonlocal_bind=0", "0"},
		{file[1:], "net.ipv4.ip_nonlocal_bind=1", "1"},
	} {
		root[step.file] = &fstest.MapFile{Data: []byte(step.text)}
		if got := AtBoot(root, NonlocalBind(false)); got != step.want {
			t.Errorf("with %s: %q, want %q", step.file, got, step.want)
		}
	}
}

func TestVLANInterfaceIsOnePartOfTheName(t *testing.T) {
	if got := OfInterface("eth0.100", "rp_filter"); got != "net.ipv4.conf.eth0/100.rp_filter" {
		t.Error(got)
	}
}
