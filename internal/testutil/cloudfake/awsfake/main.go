// Command awsfake serves a fake AWS subnet. It runs a command whenever an address moves, so that a
// network in namespaces can follow. It reads cloudfake.Faults as JSON from its standard input; the
// latest value applies.
package main

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"strings"

	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

func main() {
	listen := flag.String("listen", "127.0.0.1:8080", "address and port to serve on; a machine's metadata are at http://ADDRESS:PORT?machine=NAME")
	subnet := flag.String("subnet", "10.0.0.0/24", "addresses of the subnet")
	moved := flag.String("moved", "", "command to run with sh when an address has moved: $1 is the address, $2 the MAC address of the machine that has it now")
	macs := make(map[string]string)
	var machines []cloudfake.Machine
	flag.Func("machine", "NAME,MAC,ADDRESS of a machine; once for each", func(s string) error {
		part := strings.Split(s, ",")
		if len(part) != 3 {
			return fmt.Errorf("must be NAME,MAC,ADDRESS")
		}
		a, err := netip.ParseAddr(part[2])
		machines = append(machines, cloudfake.Machine{Name: part[0], MAC: part[1], Address: a})
		macs[part[0]] = part[1]
		return err
	})
	flag.Parse()
	in, err := netip.ParsePrefix(*subnet)
	if err != nil {
		fail(err)
	}
	fake := cloudfake.NewAWS(in, machines...)
	fake.Moved = func(a netip.Addr, to string) {
		fmt.Println(a, to)
		if *moved == "" {
			return
		}
		if out, err := exec.Command("sh", "-ec", *moved, "moved", a.String(), macs[to]).CombinedOutput(); err != nil {
			fail(fmt.Errorf("move %s to %s: %w: %s", a, to, err, out))
		}
	}
	go func() {
		for in := json.NewDecoder(os.Stdin); ; {
			var f cloudfake.Faults
			if err := in.Decode(&f); errors.Is(err, io.EOF) {
				return
			} else if err != nil {
				fail(fmt.Errorf("read faults: %w", err))
			}
			fake.Set(f)
		}
	}()
	fail(http.ListenAndServe(*listen, fake))
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, "error:", err)
	os.Exit(1)
}
