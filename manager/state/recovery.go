package state

import (
	"cmp"
	"time"
)

// If a majority of the machines is permanently lost, the survivors continue as a new generation of
// the cluster. Its state supersedes that of any earlier generation, even one that kept running
// elsewhere and has a higher revision. This file makes the changes to the state; package machine
// performs the rest of the recovery.

// Recovery describes a new generation that exists on only one machine so far, and has yet to be
// written to the system database.
type Recovery struct {
	Who  string `json:"who"`  // the requester's email address
	Text string `json:"text"` // the source of the state, and the lost machines
}

// Loss describes what a database lost by continuing without a majority of its members.
type Loss struct {
	At   time.Time `json:"at"`
	Text string    `json:"text"`
	// Members are the IDs of the removed members. Their machines keep their data if they return.
	Members []int `json:"members"`
	// Earlier has the times of the previous recoveries, oldest first. Each began a new log archive.
	Earlier []time.Time `json:"earlier,omitempty"`
}

// termsAhead is added to the term by a new generation. A leading manager among the lost machines
// may have advanced the term, and databases that have seen it reject lower ones.
const termsAhead = 1000

// After reports whether the state is newer than another one of the same cluster.
func (s *State) After(other *State) bool {
	return s.AfterRevision(other.Cluster.Generation, other.Revision)
}

// AfterRevision is After for a state that is only known by its generation and revision.
func (s *State) AfterRevision(generation, revision int64) bool {
	return cmp.Or(cmp.Compare(s.Cluster.Generation, generation), cmp.Compare(s.Revision, revision)) > 0
}

// Renew turns s into the first state of a new generation, led by machine. That machine's member of
// the system database continues alone if it has data, and is replaced by an empty one otherwise.
// All other machines get new members, which join it.
func (s *State) Renew(machine int, hasData bool, how Recovery, now time.Time) {
	// Using the time makes the later of two independent recoveries win.
	s.Cluster.Generation = max(s.Cluster.Generation+1, now.UnixMilli())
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

// GoOnFrom starts a database's recovery from one surviving member, and removes all other members.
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
		d.Adoption.Nodes = nil // the original nodes are removed too
	}
}
