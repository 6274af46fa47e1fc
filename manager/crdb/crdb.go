package crdb

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file defines what a cluster stores about an Active-Active database (CRDB), which accepts
// writes in several clusters. Each cluster has one "instance": a managed database that replicates
// with the others as a region. A change runs as a "task" in the cluster that received it, and sends
// "orders" (instance.go) to the instances.

// Cluster is what this package needs of a manager.
type Cluster interface {
	// State returns the last known state, which must not be modified.
	State() *state.State
	// Change commits an edit and returns the new state. If edit returns nil events, nothing is
	// stored; an empty slice stores the edit without an event.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
	// Reachable returns the reachable members of a database in order of preference.
	Reachable(d *state.Database) []*state.Member
	// Command runs commands on a member and returns the replies.
	Command(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error)
	// CreateDatabase, ChangeDatabase and DeleteDatabase are described in package requests.
	CreateDatabase(ctx context.Context, who string, id int, w state.Wanted, try bool, also ...requests.Also) (*state.Database, error)
	ChangeDatabase(ctx context.Context, who string, id int, try bool, edit func(*state.Wanted) error, also ...requests.Also) (*state.Database, error)
	DeleteDatabase(ctx context.Context, who string, id int) (*state.Database, error)
	// Authorities returns the CAs of the cluster at HOST:PORT in PEM, after that cluster has proved
	// that it knows the user's password.
	Authorities(ctx context.Context, address, user, password string) (string, error)
}

// Service manages this cluster's instances of Active-Active databases. Safe for concurrent use.
type Service struct {
	Cluster Cluster
	// Read applies the fields of a /v1/bdbs request to a database's desired configuration. Defaults
	// is the configuration of a new database.
	Read     func(fields []byte, w *state.Wanted) error
	Defaults state.Wanted
}

// description is the versioned configuration of an Active-Active database, which all instances
// store.
type description struct {
	GUID    string `json:"guid"`
	Name    string `json:"name"`
	Version int    `json:"version"`
	Task    string `json:"task"` // created this version; distinguishes concurrent versions
	// Key authenticates orders between managers, and Secret authenticates the regions' servers.
	// They are separate, because a user with a role for just one instance can obtain Secret.
	Key       string     `json:"key"`
	Secret    string     `json:"secret"`
	Config    config     `json:"config"`
	Instances []instance `json:"instances"` // sorted by ID
	LastID    int        `json:"last_id"`   // instance IDs are never reused
}

// instance describes one participating cluster's database.
type instance struct {
	ID          int    `json:"id"`
	Name        string `json:"name"`    // of the cluster
	Address     string `json:"address"` // HOST:PORT of its API
	Region      string `json:"region"`
	Compression int    `json:"compression"` // no effect; accepted for Redis Enterprise clients
	Config      config `json:"config"`      // overrides description.Config
}

// config holds fields of /v1/bdbs. The client password is stored as its hash.
type config map[string]json.RawMessage

const passwordField = "authentication_redis_pass"

// with returns the union of both configs. Fields of other take precedence.
func (c config) with(other config) config {
	all := config{}
	maps.Copy(all, c)
	maps.Copy(all, other)
	return all
}

// quoted encodes a string as JSON.
func quoted(text string) json.RawMessage {
	b, _ := json.Marshal(text) // a string always marshals
	return b
}

// instance returns the instance with the given ID, or nil.
func (d *description) instance(id int) *instance {
	if i := slices.IndexFunc(d.Instances, func(in instance) bool { return in.ID == id }); i >= 0 {
		return &d.Instances[i]
	}
	return nil
}

// configOf returns the effective configuration of an instance.
func (d *description) configOf(in *instance) config {
	return config{"name": quoted(d.Name)}.with(d.Config).with(in.Config)
}

func (d *description) encrypted() bool { return string(d.Config["tls_mode"]) == `"enabled"` }

// record is what a cluster stores about its own instance. A tombstone remains for keptFor after the
// database is deleted, so that the cluster can still authenticate itself and confirm the deletion.
type record struct {
	description
	Own      int `json:"own"` // ID of the instance
	Database int `json:"database"`
	// Applied is the configuration last applied here. Only fields that differ from it are set
	// again, so that local changes to other fields survive.
	Applied config    `json:"applied"`
	Gone    time.Time `json:"gone,omitzero"` // when the database's deletion was noticed
}

// The prefixes of this package's state fields.
const (
	recordField = "crdb:"
	taskField   = "crdb_task:"
)

// recordOf returns the record for a GUID, which may be a tombstone, or nil.
func recordOf(s *state.State, guid string) *record {
	r := &record{}
	if !s.Other(recordField+guid, r) {
		return nil
	}
	return r
}

// objects decodes all state fields with the prefix kind, sorted by name.
func objects[T any](s *state.State, kind string) (all []*T) {
	names := slices.DeleteFunc(slices.Collect(maps.Keys(s.Others)), func(name string) bool { return !strings.HasPrefix(name, kind) })
	slices.Sort(names)
	for _, name := range names {
		if one := new(T); s.Other(name, one) {
			all = append(all, one)
		}
	}
	return all
}

// Of returns a database's Active-Active GUID and instance ID, or "" and 0 if it is not an instance.
func Of(s *state.State, database int) (guid string, id int) {
	d := s.Databases[database]
	if d == nil || d.Wanted.Region.Name == "" { // fast path for ordinary databases
		return "", 0
	}
	for _, r := range objects[record](s, recordField) {
		if r.Database == database {
			return r.GUID, r.Own
		}
	}
	return "", 0
}

// find returns the record for a GUID, or an error if the local database does not exist.
func find(s *state.State, guid string) (*record, error) {
	if r := recordOf(s, guid); r != nil && s.Databases[r.Database] != nil {
		return r, nil
	}
	return nil, noInstance(guid)
}

// API error codes that tasks also match.
const (
	codeNotFound = "crdb_not_found"
	codeExists   = "instance_exists"
)

func noInstance(guid string) error {
	return &state.Problem{Code: codeNotFound, Text: fmt.Sprintf("this cluster has no instance of %.40q", guid), Missing: true}
}

func invalid(format string, args ...any) error {
	return state.Invalid("invalid_param", format, args...)
}

func unsupported(format string, args ...any) error {
	return state.Invalid("not_supported", format, args...)
}
