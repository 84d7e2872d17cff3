package config_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

// Addresses have the announcers of their line, else those of their instance, else ARP.
func TestAddressInheritsAnnouncersFromItsInstance(t *testing.T) {
	text, err := os.ReadFile("testdata/announcers.conf")
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{
		"10.0.0.1/24":    "[exec ] [arp ] [probe lb] ",
		"203.0.113.7/32": `[cloud aws "elastic_ip" "web vip"] [cloud aws "route" "dev" "a\"b" ""] [arp ] `,
		"10.0.0.3/24":    "[none ] ",
		"10.0.0.4/24":    "[exec ] [bgp tor] ",
		"10.0.1.1/24":    "[arp ] ",
	}
	for _, in := range load(t, string(text), machine()).Instances {
		for _, a := range in.Addresses {
			got := ""
			for _, by := range in.AnnouncersOf(a) {
				got += fmt.Sprintf("[%s %s", by.Kind, by.Name)
				for _, w := range by.Words {
					got += fmt.Sprintf(" %q", w)
				}
				got += "] "
			}
			if got != want[a.Prefix.String()] {
				t.Errorf("%s: %s, want %s", a.Prefix, got, want[a.Prefix.String()])
			}
		}
	}
}

// A command may have a password in it.
func TestChangesOmitAnnouncerCommands(t *testing.T) {
	file := func(instance string) *config.Config {
		return load(t, "vrrp_instance A {\nvirtual_router_id 1\n"+instance+"\n}", machine())
	}
	before := file("virtual_ipaddress { 10.0.0.1/24 announce exec \"/opt/check secret\" }\nannounce exec \"/opt/check secret\"")
	after := file("virtual_ipaddress { 10.0.0.1/24 }\nannounce none")
	want := "[vrrp_instance A: on_announce_failure transfer removed vrrp_instance A: announce none, was exec vrrp_instance A: virtual_ipaddress 10.0.0.1/24, was announce exec]"
	if got := fmt.Sprint(config.Changes(before, after)); got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}
