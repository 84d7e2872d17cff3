//go:build nightly

package e2e

import (
	"strings"
	"testing"
)

// The page binds to the virtual address, and says how to bind to all addresses instead.
func TestRecipeHAProxyOnAllAddresses(t *testing.T) {
	r := haproxyRecipe()
	r.edit = func(_ *site, command string) string {
		if strings.Contains(command, "sysctl") {
			return "true"
		}
		return strings.Replace(command, "bind 192.0.2.10:80", "bind :80", 1)
	}
	runRecipe(t, r)
}

func TestRecipeNginx(t *testing.T) {
	runRecipe(t, recipe{
		page: "docs/recipes/nginx.md", service: "nginx", prefersFirst: true, client: newWebClient, keepalived: webKeepalived, events: withHiddenFaults,
	})
}
