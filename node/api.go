package node

import (
	"context"
	"io"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/captures"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/membership"
	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/node/internal/queries"
	"github.com/quorate/quorate/node/internal/restores"
	"github.com/quorate/quorate/node/internal/routing"
	"github.com/quorate/quorate/node/internal/settings"
	"github.com/quorate/quorate/node/internal/storage"
)

// This file makes the types, errors and functions of the internal packages available to importers.
// Their full documentation is with their definitions.

// Types of package core.
type (
	Address    = core.Address
	Clients    = core.Clients
	Clock      = core.Clock
	Loading    = core.Loading
	OpenFiles  = core.OpenFiles
	Options    = core.Options
	Progress   = core.Progress
	Protection = core.Protection
	Seed       = core.Seed
	Upstream   = core.Upstream
)

// Errors of package core.
var (
	ErrUnknownNode = core.ErrUnknownNode
)

// MigrateLog converts the log of a stopped node to the "shared" or "boltdb" format.
func MigrateLog(ctx context.Context, dir, to string, progress io.Writer) error {
	return core.MigrateLog(ctx, dir, to, progress)
}

// RepairLog drops the damaged part of the log of a stopped node.
func RepairLog(dir string, vote bool, out io.Writer) error {
	return core.RepairLog(dir, vote, out)
}

// Types of package settings.
type (
	OperatorTerms        = settings.OperatorTerms
	Settings             = settings.Settings
	SettingsRefusedError = settings.SettingsRefusedError
)

// Errors of package settings.
var (
	ErrSettingsNotMade   = settings.ErrSettingsNotMade
	ErrSettingsUncertain = settings.ErrSettingsUncertain
)

// Types of package storage.
type (
	Compared    = storage.Compared
	Files       = storage.Files
	Halted      = storage.Halted
	Halts       = storage.Halts
	LogPosition = storage.LogPosition
	Place       = storage.Place
	Repair      = storage.Repair
	Server      = storage.Server
)

// Errors of package storage.
var (
	ErrIncomplete = storage.ErrIncomplete
)

// AwaitRoom waits until the disk has space for the first files of a new node.
func AwaitRoom(ctx context.Context, dir string, log hclog.Logger) error {
	return storage.AwaitRoom(ctx, dir, log)
}

// FindPlace chooses the data directory of a server.
func FindPlace(ctx context.Context, shared string, s Server, log hclog.Logger) (*Place, error) {
	return storage.FindPlace(ctx, shared, s, log)
}

// FreeAbove returns the free bytes on the disk that holds, or will hold, dir.
func FreeAbove(dir string) (free int64, known bool) {
	return storage.FreeAbove(dir)
}

// ReadHead returns the start of an RDB file, which identifies its writer.
func ReadHead(path string) ([]byte, error) {
	return storage.ReadHead(path)
}

// Types of package migration.
type (
	MoveProgress = migration.MoveProgress
	Moves        = migration.Moves
	Slots        = migration.Slots
)

// ErrCaptureSecondary is returned by the methods of Captures that need the primary region.
var ErrCaptureSecondary = captures.ErrSecondary

// Restores runs atomic restores.
type Restores = restores.Restores

// Types of package captures.
type (
	CaptureInfo = captures.Info
	Captures    = captures.Captures
)

// Types of package routing.
type (
	Copy          = routing.Copy
	FollowerReads = routing.FollowerReads
	Part          = routing.Part
	PubSub        = routing.PubSub
	Reads         = routing.Reads
	Router        = routing.Router
)

// Types of package placement.
type (
	DatabaseFigures = placement.DatabaseFigures
	GroupState      = placement.GroupState
	Health          = placement.Health
	Leadership      = placement.Leadership
	LostGroup       = placement.LostGroup
	MemberState     = placement.MemberState
	Memory          = placement.Memory
	MoveState       = placement.MoveState
	NodeState       = placement.NodeState
	Placement       = placement.Placement
	Position        = placement.Position
	Redundancy      = placement.Redundancy
	State           = placement.State
	Status          = placement.Status
)

// Errors of package placement.
var (
	ErrNotCopied = placement.ErrNotCopied
)

// DatabasesOf returns the key statistics of a state machine, by database.
func DatabasesOf(m *fsm.Machine) map[int]DatabaseFigures {
	return placement.DatabasesOf(m)
}

// Types of package membership.
type (
	Addresses    = membership.Addresses
	Bootstrap    = membership.Bootstrap
	Invitation   = membership.Invitation
	Join         = membership.Join
	JoinRequest  = membership.JoinRequest
	LinkSecurity = membership.LinkSecurity
	Removal      = membership.Removal
	Replacement  = membership.Replacement
	Replica      = membership.Replica
	Replication  = membership.Replication
)

// Constants of package membership.
const (
	CallsCome = membership.CallsCome
	OwnData   = membership.OwnData
)

// Errors of package membership.
var (
	ErrMasterHasKeys = membership.ErrMasterHasKeys
	ErrMember        = membership.ErrMember
	ErrNoPrimary     = membership.ErrNoPrimary
	ErrNodeThere     = membership.ErrNodeThere
	ErrOthersThere   = membership.ErrOthersThere
	ErrPrimaryThere  = membership.ErrPrimaryThere
	ErrServesSlots   = membership.ErrServesSlots
)

// Unsettled returns what is still pending after the removal of a member, or "".
func Unsettled(s *placement.State, removed string) string {
	return membership.Unsettled(s, removed)
}

// Types of package queries.
type (
	Queries     = queries.Queries
	IndexTarget = queries.Target
	CursorPage  = queries.Page
	CursorRead  = queries.CursorRead
)

// Constants of package queries.
const (
	SearchQuery    = queries.Search
	AggregateQuery = queries.Aggregate
	HybridQuery    = queries.Hybrid
	MaxCursors     = queries.MaxCursors
)

// Errors of package queries.
var (
	ErrNoIndex  = queries.ErrNoIndex
	ErrNoCursor = queries.ErrNoCursor
)
