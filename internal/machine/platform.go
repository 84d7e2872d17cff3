package machine

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
)

// A Platform is the cloud provider that runs a virtual machine.
type Platform string

// Platforms whose networks take no notice of gratuitous ARP.
const (
	AWS          Platform = "AWS"
	Azure        Platform = "Azure"
	DigitalOcean Platform = "DigitalOcean"
	GoogleCloud  Platform = "Google Cloud"
	HetznerCloud Platform = "Hetzner Cloud"
	OracleCloud  Platform = "Oracle Cloud"
)

// azureTag is the chassis asset tag of every virtual machine of Azure.
const azureTag = "7783-7084-3265-9085-8269-3286-77"

// dmi is the directory of the firmware's machine data, which systemd and cloud-init also read.
const dmi = "/sys/class/dmi/id"

// EnvDMI names another directory. With it, a simulated network does not depend on the machine that runs it.
const EnvDMI = "RAFTVIP_DMI_DIR"

// OnPlatform returns this machine's platform, or "" on hardware or an unknown platform.
func OnPlatform() Platform {
	return platformOf(func(name string) string {
		b, _ := os.ReadFile(filepath.Join(cmp.Or(os.Getenv(EnvDMI), dmi), name)) // what is not there says nothing
		return strings.TrimSpace(string(b))
	})
}

func platformOf(read func(name string) string) Platform {
	vendor, tag := read("sys_vendor"), read("chassis_asset_tag")
	switch {
	case strings.HasPrefix(vendor, "Amazon"), vendor == "Xen" && strings.HasPrefix(strings.ToLower(read("product_uuid")), "ec2"):
		return AWS
	case tag == azureTag:
		return Azure
	case vendor == "DigitalOcean":
		return DigitalOcean
	case vendor == "Google", read("product_name") == "Google Compute Engine":
		return GoogleCloud
	case vendor == "Hetzner" && read("product_name") == "vServer": // dedicated servers can have that vendor too
		return HetznerCloud
	case tag == "OracleCloud.com":
		return OracleCloud
	}
	return ""
}

var drivers = map[Platform]string{AWS: "aws", Azure: "azure", DigitalOcean: "digitalocean", GoogleCloud: "gcp", HetznerCloud: "hetzner", OracleCloud: "oci"}

// Driver returns the platform's value of --cloud.
func (p Platform) Driver() string { return drivers[p] }

// Page returns the platform's page in the manual.
func (p Platform) Page() string { return "docs/cloud/" + p.Driver() + ".md" }
