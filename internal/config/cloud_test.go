package config_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
)

// loadCloud loads a file that has an instance for each announcement.
func loadCloud(driver string, words ...string) (*config.Config, string) {
	text := "cloud c {\ndriver " + driver + "\ncredentials /k\n}\n"
	for i, w := range words {
		text += fmt.Sprintf("vrrp_instance V%d {\ninterface eth0\nvirtual_router_id %[1]d\nvirtual_ipaddress {\n10.0.0.%[1]d/32 announce cloud c %s\n}\n}\n", i+1, w)
	}
	c, diags := config.LoadBytes("x", []byte(text), config.Options{HostName: "lb1"})
	return c, list(diags)
}

func TestCloudWordsAndLimits(t *testing.T) {
	for _, tt := range []struct{ driver, words, want string }{
		{"aws", "route rtb-1 rtb-2 destination 0.0.0.0/0", ""},
		{"aws", "route rtb-1 destination 10.0.0.1/8", "x:9: announce cloud c: destination"},
		{"aws", "route destination ::/0", "must be private_ip or"},
		{"gcp", "route net destination ::/0 tag private", ""},
		{"azure", "nic_ip public g/web", ""},
		{"azure", "route t tag private", "must be nic_ip"},
		{"aws", "elastic_ip eipalloc-1,elastic_ip eipalloc-2 to 10.0.0.9", ""},
		{"aws", "elastic_ip eipalloc-1,elastic_ip eipalloc-2", "only 1 elastic IP"},
		{"digitalocean", "reserved_ip,reserved_ip", "10.0.0.2/32: digitalocean allows only 1"},
		{"hetzner", "alias_ip" + strings.Repeat(",alias_ip", 4), ""},
		{"hetzner", "alias_ip" + strings.Repeat(",alias_ip", 5), "only 5 alias IPs"},
	} {
		if _, got := loadCloud(tt.driver, strings.Split(tt.words, ",")...); !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s %s: %q, want %q", tt.driver, tt.words, got, tt.want)
		}
	}
}

func TestVerifyIntervalFitsTheQuota(t *testing.T) {
	for driver, seconds := range map[string][3]float64{"aws": {10, 20, 30}, "hetzner": {10, 20, 60}, "hetzner_robot": {300, 300, 300}} {
		c, _ := loadCloud(driver)
		for i, instances := range []int{1, 2, 20} {
			if got := c.Clouds[0].VerifyEvery(instances); got.Seconds() != seconds[i] {
				t.Errorf("%s with %d instances: %v", driver, instances, got)
			}
		}
	}
	if got := (config.Cloud{VerifyInterval: 5 * time.Second}).VerifyEvery(20); got != 5*time.Second {
		t.Errorf("the file's value became %v", got)
	}
}
