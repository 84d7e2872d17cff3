package azure

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// A need is an action that the role must allow on a resource.
type need struct{ id, action string }

// needs returns what writing the interface takes. Azure checks a join for each resource that the
// interface refers to, also where the reference is unchanged.
func (n *nic) needs() []need {
	linked := []reference{n.Properties.Security}
	for _, c := range n.Properties.Addresses {
		p := c.Properties
		linked = slices.Concat(linked, []reference{p.Subnet, p.Public}, p.Groups, p.Pools, p.NATRules, p.Gateways)
	}
	all := []need{{n.ID, "Microsoft.Network/networkInterfaces/write"}}
	for _, r := range linked {
		if r.ID != "" {
			all = append(all, join(r.ID))
		}
	}
	return all
}

// join returns the need to refer to a resource, whose ID ends in pairs of a type and a name.
func join(id string) need {
	action := "Microsoft.Network/"
	_, path, _ := strings.Cut(id, action)
	for pair := range slices.Chunk(strings.Split(path, "/"), 2) {
		action += pair[0] + "/"
	}
	if strings.HasPrefix(path, "applicationSecurityGroups/") {
		return need{id, action + "joinIpConfiguration/action"}
	}
	return need{id, action + "join/action"}
}

// A grant is what one role allows.
type grant struct{ Actions, NotActions []string }

func (g grant) allows(action string) bool {
	matches := func(pattern string) bool {
		ok, err := regexp.MatchString("(?i)^"+strings.ReplaceAll(regexp.QuoteMeta(pattern), `\*`, ".*")+"$", action)
		return ok && err == nil
	}
	return slices.ContainsFunc(g.Actions, matches) && !slices.ContainsFunc(g.NotActions, matches)
}

// permitted names each need that this machine's roles do not meet.
func (p *Provider) permitted(ctx context.Context, needs ...need) error {
	var errs []error
	for i, n := range needs {
		if slices.Contains(needs[:i], n) {
			continue
		}
		grants, err := list[grant](ctx, p, "check the permissions on "+last(n.id), p.endpoint+n.id+"/providers/Microsoft.Authorization/permissions?api-version=2022-04-01")
		cloud.Optional(ctx, err)
		if err == nil && !slices.ContainsFunc(grants, func(g grant) bool { return g.allows(n.action) }) {
			errs = append(errs, &message.Error{Class: message.Auth, Text: "the role lacks " + n.action + " on " + n.id})
		}
	}
	return errors.Join(errs...)
}
