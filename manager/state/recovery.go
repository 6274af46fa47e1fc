package state

import (
	"cmp"
	"time"
)

// When most machines of a cluster are gone for good the others go on as its next generation. Whatever a machine of an earlier one knows doesn't
// count any more, also if that has gone on elsewhere and has a higher revision. Here is what changes in the state; package machine does the rest.

// Recovery is a new generation that only one machine knows yet. It has to be written into the system database.
type Recovery struct {
	Who  string `json:"who"`  // e-mail address
	Text string `json:"text"` // what it was made of, and without whom
}

// Loss is what it has cost a database to go on without the majority of its members.
type Loss struct {
	At   time.Time `json:"at"`
	Text string    `json:"text"`
	// Members were given up. If their machines come back they keep what these have.
	Members []int `json:"members"`
	// Earlier has the times of the previous recoveries, oldest first. Each began a new log archive.
	Earlier []time.Time `json:"earlier,omitempty"`
}

// termsAhead is how much a new generation raises the term: whoever led the lost machines may have raised it, and databases have seen that.
const termsAhead = 1000

// After reports whether the state is newer than another one of the same cluster.
func (s *State) After(other *State) bool {
	return s.AfterRevision(other.Cluster.Generation, other.Revision)
}

// AfterRevision is After for a state that is only known by its generation and revision.
func (s *State) AfterRevision(generation, revision int64) bool {
	return cmp.Or(cmp.Compare(s.Cluster.Generation, generation), cmp.Compare(s.Revision, revision)) > 0
}

// Renew makes this the first state of a new generation, which begins on one machine. Its member of the system database goes on alone if it has
// data; else the database begins anew there. All others get new members, which join it.
func (s *State) Renew(machine int, hasData bool, how Recovery, now time.Time) {
	s.Cluster.Generation = max(s.Cluster.Generation+1, now.UnixMilli()) // of two that begin at the same time the later one counts
	s.Term += termsAhead
	s.Leader, s.Recovery = machine, &how
	d := s.Databases[System]
	survivor := d.MemberOn(machine)
	d.Members, d.Status, d.Reason = nil, Active, ""
	if survivor != nil && hasData {
		survivor.Recover, survivor.Leaving, survivor.Empty = s.Cluster.Generation, false, false
		d.Members = append(d.Members, survivor)
	} else {
		s.AddMember(d, machine)
	}
	for _, id := range s.MachineIDs() {
		if id != machine {
			s.AddMember(d, id)
		}
	}
}

// GoOnFrom has a database go on from what one of its members has. The others are given up.
func (d *Database) GoOnFrom(survivor *Member, now time.Time) {
	loss := &Loss{At: now.UTC().Truncate(time.Second)}
	if d.Loss != nil {
		loss.Members, loss.Earlier = d.Loss.Members, append(d.Loss.Earlier, d.Loss.At)
	}
	for _, m := range d.Members {
		if m != survivor {
			loss.Members = append(loss.Members, m.ID)
		}
	}
	survivor.Recover, survivor.Joined, survivor.Leaving, survivor.Empty = max(survivor.Recover+1, now.UnixMilli()), true, false, false
	survivor.Witness = false
	d.Members, d.Loss, d.Reason = []*Member{survivor}, loss, ""
	if d.Status == Active {
		d.Status = Recovering
	}
	if d.Adoption != nil {
		d.Adoption.Nodes = nil // they were given up like the members
	}
}
