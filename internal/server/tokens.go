package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// Limits of join tokens.
const (
	MaxTokenTTL  = 30 * 24 * time.Hour
	MaxTokenUses = 100
)

func (srv *Server) tokenCreate(ctx context.Context, in api.TokenRequest) (api.Token, error) {
	token, record, err := srv.newToken(in)
	if err == nil {
		err = srv.Node.Apply(ctx, state.Command{PutToken: &record})
	}
	return token, err
}

func (srv *Server) newToken(in api.TokenRequest) (out api.Token, record state.TokenRecord, err error) {
	if in.TTL <= 0 || in.TTL > MaxTokenTTL {
		return out, record, state.Refuse(state.CodeBadRequest, "set it with --ttl, such as --ttl 1h", "token lifetime %s: must be more than 0 and at most %s", display.Duration(in.TTL), display.Duration(MaxTokenTTL))
	}
	if in.Uses < 1 || in.Uses > MaxTokenUses {
		return out, record, state.Refuse(state.CodeBadRequest, "set the number with --uses", "token uses %d: must be 1 to %d", in.Uses, MaxTokenUses)
	}
	secret, err := srv.Data.Secret()
	if err != nil {
		return out, record, err
	}
	token, record, err := NewToken(secret, in.TTL, in.Uses)
	if err != nil {
		return out, record, err
	}
	return api.Token{ID: token.ID, Text: token.Text(), Expires: record.Expires, Uses: record.Uses, Join: JoinCommand(srv.Node.Advertise(), token.Text())}, record, nil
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

func (srv *Server) tokenRevoke(ctx context.Context, in api.TokenRevoke) (api.Done, error) {
	return api.Done{}, srv.Node.Apply(ctx, state.Command{DropToken: &in.ID})
}

func (srv *Server) tokens() []api.Token {
	var out []api.Token
	for _, t := range srv.Node.LastKnownState().Tokens {
		out = append(out, api.Token{ID: t.ID, Expires: t.Expires, Uses: t.Uses})
	}
	slices.SortStableFunc(out, func(a, b api.Token) int { return a.Expires.Compare(b.Expires) })
	return out
}
