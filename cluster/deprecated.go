package cluster

// This file keeps the names that moved to the subpackages, so that older programs still compile.
// docs/dev/embedding.md lists the changes that an alias cannot cover.

import (
	"context"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/port"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/pki"
)

// Address has moved to package state.
//
// Deprecated: Use [state.Address].
type Address = state.Address

// Cache has moved to package store.
//
// Deprecated: Use [store.Cache].
type Cache = store.Cache

// Command has moved to package state.
//
// Deprecated: Use [state.Command].
type Command = state.Command

// Configuration has moved to package state.
//
// Deprecated: Use [state.Configuration].
type Configuration = state.Configuration

// DataDir has moved to package store.
//
// Deprecated: Use [store.DataDir].
type DataDir = store.DataDir

// DrainCommand has moved to package state.
//
// Deprecated: Use [state.DrainCommand].
type DrainCommand = state.DrainCommand

// Founding has moved to package state.
//
// Deprecated: Use [state.Founding].
type Founding = state.Founding

// GARP has moved to package state.
//
// Deprecated: Use [state.GARP].
type GARP = state.GARP

// Group has moved to package group.
//
// Deprecated: Use [group.Group].
type Group = group.Group

// HeartbeatSetting has moved to package state.
//
// Deprecated: Use [state.HeartbeatSetting].
type HeartbeatSetting = state.HeartbeatSetting

// Identity has moved to package store.
//
// Deprecated: Use [store.Identity].
type Identity = store.Identity

// Instance has moved to package state.
//
// Deprecated: Use [state.Instance].
type Instance = state.Instance

// JoinCommand has moved to package state.
//
// Deprecated: Use [state.JoinCommand].
type JoinCommand = state.JoinCommand

// LeaseSink has moved to package group.
//
// Deprecated: Use [group.LeaseSink].
type LeaseSink = group.LeaseSink

// Move has moved to package state.
//
// Deprecated: Use [state.Move].
type Move = state.Move

// NodeRecord has moved to package state.
//
// Deprecated: Use [state.NodeRecord].
type NodeRecord = state.NodeRecord

// NoteCommand has moved to package state.
//
// Deprecated: Use [state.NoteCommand].
type NoteCommand = state.NoteCommand

// Origin has moved to package store.
//
// Deprecated: Use [store.Origin].
type Origin = store.Origin

// OtherClusterError has moved to package store.
//
// Deprecated: Use [store.OtherClusterError].
type OtherClusterError = store.OtherClusterError

// Refusal has moved to package state.
//
// Deprecated: Use [state.Refusal].
type Refusal = state.Refusal

// Release has moved to package group.
//
// Deprecated: Use [group.Release].
type Release = group.Release

// RemovedNode has moved to package state.
//
// Deprecated: Use [state.RemovedNode].
type RemovedNode = state.RemovedNode

// Seed has moved to package store.
//
// Deprecated: Use [store.Seed].
type Seed = store.Seed

// Standing is the group status. It has moved to package group.
//
// Deprecated: Use [group.Standing].
type Standing = group.Standing

// State has moved to package state.
//
// Deprecated: Use [state.State].
type State = state.State

// TokenRecord has moved to package state.
//
// Deprecated: Use [state.TokenRecord].
type TokenRecord = state.TokenRecord

// VIPCommand has moved to package state.
//
// Deprecated: Use [state.VIPCommand].
type VIPCommand = state.VIPCommand

// Refusal codes.
//
// Deprecated: Use the same names in package [state].
const (
	CodeAddressInUse  = state.CodeAddressInUse
	CodeAlreadyExists = state.CodeAlreadyExists
	CodeBadRequest    = state.CodeBadRequest
	CodeClock         = state.CodeClock
	CodeExpiredToken  = state.CodeExpiredToken
	CodeLastVoter     = state.CodeLastVoter
	CodeNameTaken     = state.CodeNameTaken
	CodeNewerState    = state.CodeNewerState
	CodeNoLeader      = state.CodeNoLeader
	CodeNotFound      = state.CodeNotFound
	CodeNotLeader     = state.CodeNotLeader
	CodeNotMember     = state.CodeNotMember
	CodeNotReady      = state.CodeNotReady
	CodeRemoved       = state.CodeRemoved
	CodeTransfer      = state.CodeTransfer
	CodeUncertain     = state.CodeUncertain
	CodeWrongToken    = state.CodeWrongToken
)

// Origins of a node's identity.
//
// Deprecated: Use the same names in package [store].
const (
	OriginInit  = store.OriginInit
	OriginJoin  = store.OriginJoin
	OriginPeers = store.OriginPeers
)

// Errors of data directories.
//
// Deprecated: Use the same names in package [store].
var (
	ErrDataDirInUse = store.ErrDataDirInUse
	ErrEmptyDataDir = store.ErrEmptyDataDir
	ErrLogLost      = store.ErrLogLost
)

// DefaultGroup has moved to package state.
//
// Deprecated: Use [state.DefaultGroup].
const DefaultGroup = state.DefaultGroup

// StateFormat has moved to package state.
//
// Deprecated: Use [state.Format].
const StateFormat = state.Format

// CheckName has moved to package state.
//
// Deprecated: Use [state.CheckName].
func CheckName(name string) error {
	return state.CheckName(name)
}

// NewNodeID has moved to package store.
//
// Deprecated: Use [store.NewNodeID].
func NewNodeID(name string) string {
	return store.NewNodeID(name)
}

// OpenDataDir has moved to package store.
//
// Deprecated: Use [store.OpenDataDir].
func OpenDataDir(path string) (*store.DataDir, error) {
	return store.OpenDataDir(path)
}

// PeekDataDir has moved to package store.
//
// Deprecated: Use [store.PeekDataDir].
func PeekDataDir(path string) (store.Identity, pki.Secret, store.Cache, error) {
	return store.PeekDataDir(path)
}

// PeerFromContext has moved to package port.
//
// Deprecated: Use [port.PeerFromContext].
func PeerFromContext(ctx context.Context) string {
	return port.PeerFromContext(ctx)
}

// Refuse has moved to package state.
//
// Deprecated: Use [state.Refuse].
func Refuse(code, hint, format string, args ...any) *state.Refusal {
	return state.Refuse(code, hint, format, args...)
}
