package state

import "fmt"

// The state has a format level that all managers of the cluster support, like the servers' feature
// level in package rules. Data that needs a level is not written until every manager supports it.
// After that, older managers refuse the state and ask for an upgrade. Machines can therefore be
// upgraded one at a time, and rolled back until the last one is upgraded.
//
// Each object is a separate hash field in the system database, named KIND:ID. A manager preserves
// unknown hash fields in State.Others, so a new kind of object needs a level only if an older
// manager would do harm by ignoring it. An unknown field within an object, however, is lost when an
// older manager rewrites the object. It needs a level, or must become a separate object.

// The levels. Format is the newest.
const (
	// ObjectsInCluster stores all users in the field "cluster", which is therefore rewritten
	// whenever a user logs in from a new address.
	ObjectsInCluster = 1
	// UserObjects stores each user as a separate object.
	UserObjects = 2
	// RoleObjects adds roles and ACLs. Older managers treat every user as an administrator.
	RoleObjects = 3
	// Witnesses adds regions, and members that keep no data in memory. Older managers would make
	// these members load the data.
	Witnesses = 4
	// AllDatabaseRoles has Role.AllDatabases, Wanted.Hashing and Wanted.Directives, which earlier
	// managers would drop.
	AllDatabaseRoles = 5
)

// FirstFormat is the level assumed for managers that report none (release 0.5.0).
const FirstFormat = ObjectsInCluster

// Format is the highest level that this manager supports. It refuses a state with a higher one.
const Format = AllDatabaseRoles

// Supports returns nil if the state has a level, and otherwise a problem that names the feature.
func (s *State) Supports(level int, feature string) *Problem {
	if s.Format >= level {
		return nil
	}
	return &Problem{Code: "busy", Text: "some machines run a release that does not support " + feature + ": upgrade their managers first", Busy: true}
}

// tooNew returns the error for a state whose level is above Format.
func tooNew(level int) error {
	return fmt.Errorf("the state has format %d, but this manager supports formats up to %d: install the release that the other managers run", level, Format)
}

// Rise returns the highest level that all managers support, but at least the current level. known
// returns the level that a machine supports, or 0 if it has not reported one.
func (s *State) Rise(known func(machine int) int) int {
	level := Format
	for id := range s.Machines {
		level = min(level, known(id))
	}
	return max(level, s.Format)
}

// Admit checks whether a machine whose manager supports levels up to known may join the cluster.
func (s *State) Admit(known int) *Problem {
	if max(known, FirstFormat) >= s.Format {
		return nil
	}
	return Invalid("config_error", "the machine's release is too old for this cluster: install the release that the other machines run")
}
