package cli_test

import (
	"errors"
	"github.com/raftvip/raftvip/internal/check/urlcheck"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
	"strings"
	"testing"
	"time"
)

func TestStatusNamesTheCheckThatKeepsASurvivorFromServing(t *testing.T) {
	operate(t, func(o operator) {
		all := o.Start(dt.File(150), dt.File(100))
		o.AwaitHealthy(all...)
		all[1].Units.Respond(urlcheck.StatusError(503))
		o.run(all[0], "set --require http://127.0.0.1/primary")
		time.Sleep(5 * time.Second)
		all[0].PowerOff()
		time.Sleep(5 * time.Second)
		out := try(all[1], "status").stdout
		first, rest, _ := strings.Cut(out, "\n")
		o.must(errors.Join(containsAll(first, "http://127.0.0.1/primary"), containsAll(rest, "promote", "n2: check http://127.0.0.1/primary")))
	})
}
