package group

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

const (
	// termReach is how far a term may be ahead of the newest local term. Terms grow by elections,
	// and that many take half a year at one election per second.
	termReach = 1 << 24
	// maxEntries limits the entries in one request. Raft sends 64 by default.
	maxEntries = 256
	// maxEntry limits a received log entry in bytes, and maxCommand a proposed command.
	maxEntry   = 1 << 20
	maxCommand = maxEntry * 3 / 4
	// maxServers limits the servers in a configuration.
	maxServers = 128
)

// A logView is the part of this node's Raft state against which requests are validated.
type logView struct {
	// term is the newest term that this node has taken part in, or 0.
	term uint64
	// commit is the index up to which the log is known to be committed.
	commit uint64
	// termAt returns the term of a log entry, or 0 if the log does not have it.
	termAt func(index uint64) uint64
	// snapshot is the last entry of the newest snapshot.
	snapshot identity.Position
}

// validate checks a member's request. Raft trusts its peers: it adopts any term, dereferences a nil
// entry, and stores entries that it cannot decode. It can then neither run nor restart.
func validate(command any, own logView) error {
	switch req := command.(type) {
	case *raft.AppendEntriesRequest:
		return validateAppend(req, own)
	case *raft.InstallSnapshotRequest:
		return validateSnapshot(req, own)
	case *raft.RequestVoteRequest:
		return errors.Join(validateHeader(req.RPCHeader), validateTerm(req.Term, own), validatePosition(req.LastLogIndex, req.LastLogTerm))
	case *raft.RequestPreVoteRequest:
		return errors.Join(validateHeader(req.RPCHeader), validateTerm(req.Term, own), validatePosition(req.LastLogIndex, req.LastLogTerm))
	}
	return fmt.Errorf("%w: unknown request %T", errMessage, command)
}

func validateHeader(h raft.RPCHeader) error {
	if !state.NodeID.Match(h.ID) {
		return fmt.Errorf("%w: the header has no valid node ID", errMessage)
	}
	return validateAddress(string(h.Addr))
}

func validateAddress(a string) error {
	if len(a) > state.MaxAddress {
		return fmt.Errorf("%w: an address of %d bytes; the limit is %d", errMessage, len(a), state.MaxAddress)
	}
	for _, c := range []byte(a) {
		if c <= ' ' || c >= 0x7f {
			return fmt.Errorf("%w: address %q", errMessage, a)
		}
	}
	return nil
}

// validateTerm checks that elections could have reached term.
func validateTerm(term uint64, own logView) error {
	outOfReach := own.term > 0 && term > own.term && term-own.term > termReach
	if term > identity.MaxTerm || outOfReach {
		return fmt.Errorf("%w: term %d cannot be reached from term %d", errMessage, term, own.term)
	}
	return nil
}

func validatePosition(index, term uint64) error {
	if index > identity.MaxTerm || term > identity.MaxTerm {
		return fmt.Errorf("%w: entry %d of term %d is out of range", errMessage, index, term)
	}
	return nil
}

func validateAppend(req *raft.AppendEntriesRequest, own logView) error {
	if err := errors.Join(validateHeader(req.RPCHeader), validateTerm(req.Term, own),
		validatePosition(req.PrevLogEntry, req.PrevLogTerm), validatePosition(req.LeaderCommitIndex, 0)); err != nil {
		return err
	}
	if len(req.Entries) > maxEntries {
		return fmt.Errorf("%w: %d entries; the limit is %d", errMessage, len(req.Entries), maxEntries)
	}
	term := req.PrevLogTerm
	for i, e := range req.Entries {
		switch {
		case e == nil:
			return fmt.Errorf("%w: entry %d of %d is missing", errMessage, i+1, len(req.Entries))
		case e.Index != req.PrevLogEntry+uint64(i)+1:
			return fmt.Errorf("%w: entry %d follows entry %d", errMessage, e.Index, req.PrevLogEntry+uint64(i))
		case e.Term < max(term, firstTerm) || e.Term > req.Term:
			return fmt.Errorf("%w: an entry of term %d after term %d, from the leader of term %d", errMessage, e.Term, term, req.Term)
		case len(e.Data) > maxEntry || len(e.Extensions) > maxEntry:
			return fmt.Errorf("%w: an entry of %d bytes; the limit is %d", errMessage, max(len(e.Data), len(e.Extensions)), maxEntry)
		}
		term = e.Term
		switch e.Type {
		case raft.LogCommand, raft.LogNoop, raft.LogBarrier:
		case raft.LogConfiguration:
			if err := validateConfiguration(e.Data); err != nil {
				return err
			}
		default:
			return fmt.Errorf("%w: an entry of type %d", errMessage, e.Type)
		}
		// A leader has every committed entry (Raft thesis, 3.5).
		if e.Index <= own.commit && req.Term >= own.term {
			if mine := own.termAt(e.Index); mine != 0 && mine != e.Term {
				return fmt.Errorf("%w: entry %d has term %d, but the committed entry has term %d", errMessage, e.Index, e.Term, mine)
			}
		}
	}
	return nil
}

func validateSnapshot(req *raft.InstallSnapshotRequest, own logView) error {
	err := errors.Join(validateHeader(req.RPCHeader), validateTerm(req.Term, own), validatePosition(req.LastLogIndex, req.LastLogTerm),
		validatePosition(req.ConfigurationIndex, 0), validateConfiguration(req.Configuration))
	impossibleEnd := req.LastLogTerm > req.Term || req.LastLogIndex == 0 || req.ConfigurationIndex > req.LastLogIndex
	switch {
	case err != nil:
		return err
	case req.SnapshotVersion != raft.SnapshotVersionMax:
		return fmt.Errorf("%w: a snapshot of version %d", errMessage, req.SnapshotVersion)
	case impossibleEnd:
		return fmt.Errorf("%w: a snapshot up to entry %d of term %d, from the leader of term %d", errMessage, req.LastLogIndex, req.LastLogTerm, req.Term)
	}
	return nil
}

// validateConfiguration checks that Raft can use an encoded configuration.
func validateConfiguration(b []byte) (err error) {
	defer func() {
		if p := recover(); p != nil { // raft.DecodeConfiguration reports errors by panicking
			err = fmt.Errorf("%w: a configuration that cannot be read: %v", errMessage, p)
		}
	}()
	// Require exactly one value, within the limits that bound the decoder's memory.
	r := bytes.NewReader(b)
	if _, err := readValue(r, maxEntry, nil); err != nil || r.Len() > 0 {
		return fmt.Errorf("%w: a configuration that cannot be read", errMessage)
	}
	c := raft.DecodeConfiguration(b)
	if len(c.Servers) > maxServers {
		return fmt.Errorf("%w: a configuration of %d servers; the limit is %d", errMessage, len(c.Servers), maxServers)
	}
	voters := 0
	ids, addresses := make(map[raft.ServerID]bool), make(map[raft.ServerAddress]bool)
	for _, s := range c.Servers {
		unknownSuffrage := s.Suffrage < raft.Voter || s.Suffrage > raft.Staging
		unnamed := !state.NodeID.MatchString(string(s.ID)) || s.Address == ""
		if unknownSuffrage || unnamed {
			return fmt.Errorf("%w: a configuration with server %q", errMessage, clip(string(s.ID)))
		}
		if err := validateAddress(string(s.Address)); err != nil {
			return err
		}
		if ids[s.ID] || addresses[s.Address] {
			return fmt.Errorf("%w: a configuration with two servers %s at %s", errMessage, s.ID, s.Address)
		}
		ids[s.ID], addresses[s.Address] = true, true
		if s.Suffrage == raft.Voter {
			voters++
		}
	}
	if voters == 0 {
		return fmt.Errorf("%w: a configuration without a voter", errMessage)
	}
	return nil
}

// validateReply checks a member's reply. Raft steps down at any newer term, and may adopt that
// term.
func validateReply(asked raft.ServerID, h raft.RPCHeader, term, own uint64) error {
	if len(h.ID) > 0 && raft.ServerID(h.ID) != asked {
		return fmt.Errorf("%w: the request went to node %s, but node %q replied", errMessage, asked, clip(string(h.ID)))
	}
	return validateTerm(term, logView{term: own})
}
