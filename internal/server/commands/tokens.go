package commands

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/wait"
)

// Trust creates and revokes join tokens, and rotates the cluster's secret.
type Trust struct {
	Node       *cluster.Node
	View       *view.View
	Forward    *forward.Forwarder
	Changing   *wait.Mutex
	Data       *store.DataDir
	Host       interface{ KeepalivedDropIns() []string }
	Tiebreaker Tiebreaker
}

// TokenWithFiles creates a token, and names what the new node needs from this one.
func (tru *Trust) TokenWithFiles(ctx context.Context, in api.TokenRequest) (api.Token, error) {
	token, err := tru.askForToken(ctx, in)
	file := tru.View.File()
	// Without the drop-in, the keepalived of a machine from the same image starts at its next boot.
	dropIns := tru.Host.KeepalivedDropIns()
	if len(dropIns) > 0 || len(health.DutiesOf(file, tru.Node.LastKnownState().Instances).Instances) > 0 {
		token.Files = slices.Concat(file.Files, ownPrograms(file), dropIns)
	}
	return token, err
}

// ownPrograms returns the scripts of a file, without the programs that packages install.
func ownPrograms(file *config.Config) (paths []string) {
	add := func(argv []string) {
		if len(argv) == 0 || !filepath.IsAbs(argv[0]) {
			return
		}
		if !slices.Contains([]string{"/bin", "/sbin", "/usr/bin", "/usr/sbin"}, filepath.Dir(argv[0])) {
			paths = append(paths, argv[0])
		}
	}
	addHooks := func(all config.Hooks) {
		for _, h := range all.All() {
			add(h.Argv)
		}
	}
	for _, s := range file.Scripts {
		add(s.Argv)
	}
	for _, in := range file.Instances {
		addHooks(in.Hooks)
	}
	for _, g := range file.SyncGroups {
		addHooks(g.Hooks)
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// Limits of join tokens.
const (
	MaxTokenTTL  = 30 * 24 * time.Hour
	MaxTokenUses = 100
)

// CreateToken commits a join token on the leader.
func (tru *Trust) CreateToken(ctx context.Context, in api.TokenRequest) (api.Token, error) {
	token, record, err := tru.newToken(in)
	if err == nil {
		err = tru.Node.Apply(ctx, state.Command{PutToken: &record})
	}
	return token, err
}

func (tru *Trust) newToken(in api.TokenRequest) (out api.Token, record state.TokenRecord, err error) {
	if in.TTL <= 0 || in.TTL > MaxTokenTTL {
		return out, record, state.Refuse(state.CodeBadRequest, "set it with --ttl, such as --ttl 1h", "token lifetime %s: must be more than 0 and at most %s", display.Duration(in.TTL), display.Duration(MaxTokenTTL))
	}
	if in.Uses < 1 || in.Uses > MaxTokenUses {
		return out, record, state.Refuse(state.CodeBadRequest, "set the number with --uses", "token uses %d: must be 1 to %d", in.Uses, MaxTokenUses)
	}
	secret, err := tru.Data.Secret()
	if err != nil {
		return out, record, err
	}
	token, record, err := NewToken(secret, in.TTL, in.Uses)
	if err != nil {
		return out, record, err
	}
	return api.Token{ID: token.ID, Text: token.Text(), Expires: record.Expires, Uses: record.Uses, Join: JoinCommand(tru.Node.Advertise(), token.Text())}, record, nil
}

// JoinCommand returns the command to run on a new node. echo is a shell builtin, so the token does
// not appear in the process list.
func JoinCommand(address, token string) string {
	return fmt.Sprintf("echo %s | raftvip join %s --token-file -", token, address)
}

// NewToken makes a token of the cluster with this secret, and its record.
func NewToken(secret pki.Secret, ttl time.Duration, uses int) (pki.Token, state.TokenRecord, error) {
	authority, err := pki.NewAuthority(secret)
	if err != nil {
		return pki.Token{}, state.TokenRecord{}, err
	}
	now := time.Now()
	token := pki.NewToken(authority)
	return token, state.TokenRecord{ID: token.ID, Hash: token.Hash(), Created: now, Expires: now.Add(ttl), Uses: uses}, nil
}

// RevokeToken drops a join token on the leader.
func (tru *Trust) RevokeToken(ctx context.Context, in api.TokenRevoke) (api.Done, error) {
	return api.Done{}, tru.Node.Apply(ctx, state.Command{DropToken: &in.ID})
}

// Tokens lists the join tokens without their text, by expiry.
func (tru *Trust) Tokens() []api.Token {
	var out []api.Token
	for _, t := range tru.Node.LastKnownState().Tokens {
		out = append(out, api.Token{ID: t.ID, Expires: t.Expires, Uses: t.Uses})
	}
	slices.SortStableFunc(out, func(a, b api.Token) int { return a.Expires.Compare(b.Expires) })
	return out
}
