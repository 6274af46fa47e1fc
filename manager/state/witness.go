package state

import (
	"fmt"
	"slices"
)

// Witnessed reports whether one of the database's three members should be a witness, which votes
// and stores all files but keeps no data in memory. Servers support witnesses only with one shard.
func (d *Database) Witnessed() bool {
	w := &d.Wanted
	return w.Witness && w.Replicated && w.Shards <= 1 && !w.Cluster && d.Adoption == nil
}

// Witness returns the witness that is not leaving, or nil.
func (d *Database) Witness() *Member {
	i := slices.IndexFunc(d.Members, func(m *Member) bool { return m.Witness && !m.Leaving })
	if i < 0 {
		return nil
	}
	return d.Members[i]
}

// Staying returns the members that are not leaving.
func (d *Database) Staying() []*Member {
	return slices.DeleteFunc(slices.Clone(d.Members), func(m *Member) bool { return m.Leaving })
}

// AddsWitness reports whether a new member would be the witness, if pending other members are added
// first.
func (d *Database) AddsWitness(pending int) bool {
	return d.Witnessed() && d.Witness() == nil && len(d.Staying())+pending == 2
}

// ReleaseFrom06 reports whether a server release, given as its directory name, is 0.6.0 or later.
// Earlier releases refuse to start if their configuration has a directive that they do not know.
func ReleaseFrom06(release string) bool { return releaseFrom(release, 6) }

// releaseFrom reports whether a release is 0.first.0 or later.
func releaseFrom(release string, first int) bool {
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d.", &major, &minor); err != nil {
		return false
	}
	return major > 0 || minor >= first
}

// TakesWitness checks that all managers and the given server release support witnesses.
func (s *State) TakesWitness(release string) *Problem {
	switch {
	case s.Format < Witnesses:
		return Invalid("invalid_param", "witness: some machines run a manager that does not support witnesses; upgrade them first")
	case !ReleaseFrom06(release):
		return Invalid("invalid_param", "witness: the database's release does not support witnesses; upgrade it first")
	}
	return nil
}
