package state

import "fmt"

// The state has a level, as package rules has for servers: what all managers of a cluster understand. What a level has brought isn't written
// before all machines have a manager that knows it; from then on earlier ones refuse the state, and say which release they need. So machines
// can be upgraded one after the other, and also go back until the last one is.
//
// Each object has a field of its own in the system database, named KIND:NUMBER. What has a kind or a name that a manager doesn't know is kept as it is
// (Others): a feature that adds a kind needs no level for that, unless machines with an earlier manager would do harm without it. A part of an
// object, on the other hand, is lost when an earlier manager changes that: it needs a level, or has to be an object.

// The levels. Format is the newest.
const (
	// ObjectsInCluster is the first: users are a part of the field "cluster", which is written anew whenever one comes from a new address.
	ObjectsInCluster = 1
	// UserObjects has each user be an object.
	UserObjects = 2
	// RoleObjects has roles and ACLs. Managers that don't know it take every user for an administrator.
	RoleObjects = 3
	// Witnesses has members without data in memory. Managers that don't know it would have them load the data. It has regions, too.
	Witnesses = 4
	// AllDatabaseRoles has Role.AllDatabases, Wanted.Hashing and Wanted.Directives, which earlier
	// managers would drop.
	AllDatabaseRoles = 5
)

// FirstFormat is what managers know that don't say it: those of release 0.5.0.
const FirstFormat = ObjectsInCluster

// Format is the highest level that this manager knows. It refuses what is newer.
const Format = AllDatabaseRoles

// Supports returns nil if the state has a level, and otherwise a problem that names the feature.
func (s *State) Supports(level int, feature string) *Problem {
	if s.Format >= level {
		return nil
	}
	return &Problem{Code: "busy", Text: "some machines run a release that does not support " + feature + ": upgrade their managers first", Busy: true}
}

// tooNew says that a state has a level that this manager doesn't know.
func tooNew(level int) error {
	return fmt.Errorf("the state has format %d, but this manager supports formats up to %d: install the release that the other managers run", level, Format)
}

// Rise returns the level that a state can have when each machine's manager knows what known says: 0 is a machine that hasn't said it.
func (s *State) Rise(known func(machine int) int) int {
	level := Format
	for id := range s.Machines {
		level = min(level, known(id))
	}
	return max(level, s.Format)
}

// Admit returns why a machine whose manager knows a level can't join, nil if it can.
func (s *State) Admit(known int) *Problem {
	if max(known, FirstFormat) >= s.Format {
		return nil
	}
	return Invalid("config_error", "the machine's release is too old for this cluster: install the release that the other machines run")
}
