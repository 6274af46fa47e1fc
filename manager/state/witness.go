package state

import (
	"fmt"
	"slices"
)

// Witnessed reports whether one of a database's three members is to be a witness: it votes and has all files, and no data in memory. Servers have one only
// with one shard.
func (d *Database) Witnessed() bool {
	w := &d.Wanted
	return w.Witness && w.Replicated && w.Shards <= 1 && !w.Cluster && d.Adoption == nil
}

// Witness returns the member that is one and stays, nil if there is none.
func (d *Database) Witness() *Member {
	i := slices.IndexFunc(d.Members, func(m *Member) bool { return m.Witness && !m.Leaving })
	if i < 0 {
		return nil
	}
	return d.Members[i]
}

// Staying returns the members that don't leave.
func (d *Database) Staying() []*Member {
	return slices.DeleteFunc(slices.Clone(d.Members), func(m *Member) bool { return m.Leaving })
}

// AddsWitness reports whether a member is a witness that is added behind so many other new ones.
func (d *Database) AddsWitness(behind int) bool {
	return d.Witnessed() && d.Witness() == nil && len(d.Staying())+behind == 2
}

// ReleaseFrom06 reports whether a release of the server, as its directory is called, is 0.6.0 or a later one. Earlier ones don't start with a directive that
// they don't know.
func ReleaseFrom06(release string) bool { return releaseFrom(release, 6) }

// releaseFrom reports whether a release is 0.first.0 or later.
func releaseFrom(release string, first int) bool {
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d.", &major, &minor); err != nil {
		return false
	}
	return major > 0 || minor >= first
}

// TakesWitness returns why a database that runs a release can't have a witness, nil if it can.
func (s *State) TakesWitness(release string) *Problem {
	switch {
	case s.Format < Witnesses:
		return Invalid("invalid_param", "witness: some machines run a manager that does not support witnesses; upgrade them first")
	case !ReleaseFrom06(release):
		return Invalid("invalid_param", "witness: the database's release does not support witnesses; upgrade it first")
	}
	return nil
}
