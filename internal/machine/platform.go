package machine

import (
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

// OnPlatform returns this machine's platform, or "" on hardware or an unknown platform.
func OnPlatform() Platform {
	return platformOf(func(name string) string {
		b, _ := os.ReadFile(filepath.Join(dmi, name)) // what is not there says nothing
		return strings.TrimSpace(string(b))
	})
}

func platformOf(read func(name string) string) Platform {
	vendor, tag := read("sys_vendor"), read("chassis_asset_tag")
	switch {
	case strings.HasPrefix(vendor, "Amazon"), strings.HasPrefix(strings.ToLower(read("product_uuid")), "ec2"):
		return AWS
	case tag == azureTag:
		return Azure
	case vendor == "DigitalOcean":
		return DigitalOcean
	case vendor == "Google", read("product_name") == "Google Compute Engine":
		return GoogleCloud
	case vendor == "Hetzner":
		return HetznerCloud
	case tag == "OracleCloud.com":
		return OracleCloud
	}
	return ""
}

// deliveries gives each platform's configuration for moving an address, and its manual page.
var deliveries = map[Platform]struct{ lines, page string }{
	AWS:          {"a block \"cloud aws { driver aws }\", and in the instance \"announce cloud aws private_ip\"", "aws.md"},
	Azure:        {"a block \"probe lb { listen 0.0.0.0:61000 }\", and in the instance \"announce probe lb\"", "azure.md"},
	DigitalOcean: {"a block \"cloud do { driver digitalocean  credentials FILE }\", and in the instance \"announce cloud do reserved_ip\"", "digitalocean.md"},
	GoogleCloud:  {"a block \"probe lb { listen 0.0.0.0:61000 }\", and in the instance \"announce probe lb\"", "gcp.md"},
	HetznerCloud: {"a block \"cloud hz { driver hetzner  credentials FILE }\", and in the instance \"announce cloud hz floating_ip\"", "hetzner.md"},
	OracleCloud:  {"a block \"cloud oci { driver oci }\", and in the instance \"announce cloud oci private_ip\"", "oci.md"},
}

// Deliver says what to write into the configuration so that the platform's network delivers
// an address to its owner.
func (p Platform) Deliver() string {
	d := deliveries[p]
	return "write " + d.lines + ": docs/cloud/" + d.page
}
