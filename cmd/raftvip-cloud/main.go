// Command raftvip-cloud moves addresses to the node that owns them through a cloud's API. The
// daemon starts one process for each cloud block and talks to it over standard input and output.
package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/aws"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/azure"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/digitalocean"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/gcp"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/hetzner"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/oci"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/openstack"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/robot"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/sys/buildinfo"
)

// The linker can set another version.
var version = buildinfo.Version

// providers are those that a "cloud" block can name as its driver.
var providers = map[string]cloud.Maker{
	"aws":           {New: aws.New},
	"azure":         {New: azure.New, Reads: azure.Reads},
	"digitalocean":  {New: digitalocean.New},
	"gcp":           {New: gcp.New, Reads: gcp.Reads},
	"hetzner":       {New: hetzner.New, Reads: hetzner.Reads},
	"hetzner_robot": {New: robot.New},
	"oci":           {New: oci.New, Reads: oci.Reads},
	"openstack":     {New: openstack.New, Reads: openstack.Reads},
}

func openRegister(at register.Location, local register.Local) (register.Store, error) {
	switch at.Kind {
	case register.Azure:
		return azure.Register(at, local), nil
	case register.GCS:
		return gcp.Register(at, local), nil
	}
	return nil, fmt.Errorf("raftvip-cloud has no register driver for %s", at.Kind)
}

const usage = `raftvip-cloud is started by the raftvip daemon for each "cloud" block of its configuration.
It reads requests from standard input and writes answers to standard output, a JSON object on a line.

  raftvip-cloud             serve the daemon
  raftvip-cloud register    serve the daemon with a pair's register in Azure or GCS
  raftvip-cloud --version   print the version
`

func main() { os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }

func run(args []string, in io.Reader, out, talk io.Writer) int {
	serve := func() error { return driver.Serve(context.Background(), in, out, cloud.NewDriver(providers)) }
	if len(args) == 1 && args[0] == "register" {
		args, serve = nil, func() error { return register.Serve(context.Background(), in, out, openRegister) }
	}
	return driver.Program{Name: "raftvip-cloud", Version: version, Usage: usage, Serve: serve}.Run(args, out, talk)
}
