package machine

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCloudPlatformIsDetected(t *testing.T) {
	for _, tt := range []struct {
		says map[string]string
		want Platform
	}{
		{map[string]string{"sys_vendor": "Amazon EC2", "product_name": "t3.micro"}, AWS},
		{map[string]string{"sys_vendor": "Xen", "product_uuid": "EC2D3F1A-0000"}, AWS},
		{map[string]string{"sys_vendor": "Microsoft Corporation", "chassis_asset_tag": azureTag}, Azure},
		{map[string]string{"sys_vendor": "Microsoft Corporation", "product_name": "Virtual Machine"}, ""}, // Hyper-V
		{map[string]string{"sys_vendor": "DigitalOcean", "product_name": "Droplet"}, DigitalOcean},
		{map[string]string{"sys_vendor": "Google", "product_name": "Google Compute Engine"}, GoogleCloud},
		{map[string]string{"sys_vendor": "Hetzner", "product_name": "vServer"}, HetznerCloud},
		{map[string]string{"sys_vendor": "QEMU", "chassis_asset_tag": "OracleCloud.com"}, OracleCloud},
		{map[string]string{"sys_vendor": "OpenStack Foundation", "product_name": "OpenStack Nova"}, ""},
		{map[string]string{"sys_vendor": "Hetzner", "product_name": "B565D4-V1L"}, ""}, // a dedicated server
		{map[string]string{"sys_vendor": "QEMU", "product_uuid": "ec2d3f1a-0000"}, ""},
		{nil, ""},
	} {
		if got := platformOf(func(name string) string { return tt.says[name] }); got != tt.want {
			t.Errorf("%v is %q, want %q", tt.says, got, tt.want)
		}
	}
}

// What an operator is told to read is there.
func TestPlatformAdviceNamesExistingPages(t *testing.T) {
	for p := range drivers {
		if _, err := os.Stat(filepath.Join("..", "..", p.Page())); err != nil {
			t.Errorf("%s: %v", p, err)
		}
	}
}
