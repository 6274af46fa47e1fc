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

// Cluster is what this package needs of a manager.
type Cluster interface {
	// State returns what is known now. Nobody changes it.
	State() *state.State
	// Change edits the state, and returns the new one when it is stored. Without events, not even an empty list, there is nothing to change.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
	// Reachable returns the members of a database that answer, the best first.
	Reachable(d *state.Database) []*state.Member
	// Command has one of them run commands, and returns their replies.
	Command(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error)
	// CreateDatabase, ChangeDatabase and DeleteDatabase are those of package requests.
	CreateDatabase(ctx context.Context, who string, id int, w state.Wanted, try bool, also ...requests.Also) (*state.Database, error)
	ChangeDatabase(ctx context.Context, who string, id int, try bool, edit func(*state.Wanted) error, also ...requests.Also) (*state.Database, error)
	DeleteDatabase(ctx context.Context, who string, id int) (*state.Database, error)
	// Authorities returns the certificate authorities of the cluster at HOST:PORT, in PEM, after that has proved that it knows a user's password.
	Authorities(ctx context.Context, address, user, password string) (string, error)
}

// Service is one cluster's part in all such databases. Safe for concurrent use.
type Service struct {
	Cluster Cluster
	// Read changes what is wanted of a database as the fields of a request to /v1/bdbs say, and Defaults is what a new one begins with.
	Read     func(fields []byte, w *state.Wanted) error
	Defaults state.Wanted
}

// description is what all instances know of their database.
type description struct {
	GUID    string `json:"guid"`
	Name    string `json:"name"`
	Version int    `json:"version"`
	Task    string `json:"task"` // that has made this version: two clusters may make one with the same number
	// Key is what orders come with, and Secret that of the regions. They are two, as a role for one instance is enough to get the second.
	Key       string     `json:"key"`
	Secret    string     `json:"secret"`
	Config    config     `json:"config"`
	Instances []instance `json:"instances"` // by their IDs
	LastID    int        `json:"last_id"`   // none is used twice
}

// instance is the part of one cluster.
type instance struct {
	ID          int    `json:"id"`
	Name        string `json:"name"`    // of the cluster
	Address     string `json:"address"` // HOST:PORT of its API
	Region      string `json:"region"`
	Compression int    `json:"compression"` // only shown: requests for Redis Enterprise have it
	Config      config `json:"config"`      // where it differs from the database's
}

// config has fields of /v1/bdbs. In place of the clients' password it has what a manager keeps of one.
type config map[string]json.RawMessage

const passwordField = "authentication_redis_pass"

// with returns the fields of both, and the other's where both have one.
func (c config) with(other config) config {
	all := config{}
	maps.Copy(all, c)
	maps.Copy(all, other)
	return all
}

// quoted returns a text as the value of a field.
func quoted(text string) json.RawMessage {
	b, _ := json.Marshal(text) // any text can be written
	return b
}

// instance returns the one with an ID, or nil.
func (d *description) instance(id int) *instance {
	if i := slices.IndexFunc(d.Instances, func(in instance) bool { return in.ID == id }); i >= 0 {
		return &d.Instances[i]
	}
	return nil
}

// configOf returns all fields of an instance's database.
func (d *description) configOf(in *instance) config {
	return config{"name": quoted(d.Name)}.with(d.Config).with(in.Config)
}

func (d *description) encrypted() bool { return string(d.Config["tls_mode"]) == `"enabled"` }

// record is what a cluster keeps of a database of which it has an instance. It outlives that for a while, so that the cluster can prove to others that it is gone.
type record struct {
	description
	Own      int       `json:"own"` // ID of the instance
	Database int       `json:"database"`
	Applied  config    `json:"applied"`       // what that was given: a field is only set again when it changes, so that each cluster can have its own
	Gone     time.Time `json:"gone,omitzero"` // when the database was missed
}

// The names of objects in the state begin with these.
const (
	recordField = "crdb:"
	taskField   = "crdb_task:"
)

// recordOf returns that of a database, or nil.
func recordOf(s *state.State, guid string) *record {
	r := &record{}
	if !s.Other(recordField+guid, r) {
		return nil
	}
	return r
}

// objects returns all of a kind, in the order of their names.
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

// Of returns the GUID and the instance's ID of a database, "" and 0 if it is no instance.
func Of(s *state.State, database int) (guid string, id int) {
	d := s.Databases[database]
	if d == nil || d.Wanted.Region.Name == "" { // most are spared the search
		return "", 0
	}
	for _, r := range objects[record](s, recordField) {
		if r.Database == database {
			return r.GUID, r.Own
		}
	}
	return "", 0
}

// find returns the record of a database whose instance is there.
func find(s *state.State, guid string) (*record, error) {
	if r := recordOf(s, guid); r != nil && s.Databases[r.Database] != nil {
		return r, nil
	}
	return nil, noInstance(guid)
}

// Words for programs that tasks look at, too.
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
