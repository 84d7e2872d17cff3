package tiebreak

import (
	"context"
	"errors"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/wait"
)

// logins prepares both nodes for an ssh register. It lists no node if the peer cannot take part: set
// then says why, or works with the files that the operator has made.
func (s *Service) logins(ctx context.Context, in api.TiebreakLoginRequest) (api.TiebreakLogins, error) {
	peer, paired := s.peer()
	if !paired || !s.node.Probe(ctx, func(id string) bool { return id == peer.ID })[peer.ID] {
		return api.TiebreakLogins{}, nil
	}
	here, err := s.loginHere(ctx, in)
	if err != nil {
		return api.TiebreakLogins{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*testWithin)
	defer cancel()
	var there api.TiebreakLogin
	err = s.node.Call(ctx, peer.Address, pathLogin, in, &there)
	if _, refused := errors.AsType[*state.Refusal](err); refused {
		return api.TiebreakLogins{}, err
	} else if err != nil { // the change itself reports a peer that does not answer
		return api.TiebreakLogins{}, nil
	}
	there.Name = peer.Name
	return api.TiebreakLogins{Nodes: []api.TiebreakLogin{here, there}}, nil
}

func (s *Service) loginHere(ctx context.Context, in api.TiebreakLoginRequest) (api.TiebreakLogin, error) {
	t, err := config.ParseTiebreak(in.Setting)
	at, _ := register.Parse(t.Register) // the zero value for another tie-breaker
	if err != nil || at.Kind != register.SSH {
		return api.TiebreakLogin{}, state.Refuse(state.CodeBadRequest, `see "raftvip tiebreak set --help"`, "the setting must be ssh://USER@HOST[/DIR]")
	}
	if err := s.checkFile(t); err != nil {
		return api.TiebreakLogin{}, err
	}
	ctx, cancel := context.WithTimeout(wait.Urgently(ctx), testWithin)
	defer cancel()
	s.preparing.Lock()
	defer s.preparing.Unlock()
	client := s.client(at)
	defer start(ctx, client, s.cfg.Log)()
	l, err := client.Prepare(ctx, in.HostKey)
	return api.TiebreakLogin{Name: s.node.Self().Name, HostKey: l.HostKey, Trusted: l.Trusted, Refused: l.Refused, Dropbear: l.Dropbear}, s.unusable(t, err)
}
