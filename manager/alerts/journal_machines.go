package alerts

import (
	"fmt"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/health"
	"github.com/quorate/quorate/manager/system"
)

// While a manager cannot reach a majority, it cannot write the cluster's event log. It records
// events in a local journal instead, and merges that into the log when the majority is back.
//
// The leading manager logs failed machines, but it never sees one that fails and returns while
// there is no majority. The journal logs those. Its events name the observer, because that may be
// the machine that was cut off.

// minAbsence keeps a single missed response out of the log.
const minAbsence = 5 * time.Second

// awaitsMachines reports whether the journal has a machine that has not returned.
func (j *journal) awaitsMachines() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.record.Unreachable) > 0
}

// trackMachines records failures that the log lacks, and adds their events when the machines return.
// save must be false just before a merge: saving changes the time that identifies a merged journal.
func (j *journal) trackMachines(c *health.Cluster, save bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	r, s, changed := &j.record, j.member.State(), false
	if r.Unreachable == nil {
		r.Unreachable = map[int]time.Time{}
	}
	for _, m := range c.Machines {
		since, tracked := r.Unreachable[m.ID]
		switch at := s.Machines[m.ID]; {
		case at == nil || !at.Absent.IsZero(): // removed, or logged by a leader
		case !tracked && m.Away >= minAbsence:
			r.Unreachable[m.ID] = c.Now.Add(-m.Away).UTC()
			changed = true
		case tracked && m.Away == 0 && len(r.Events)+2 <= maxJournalEvents:
			observer := j.member.Machine()
			failed := fmt.Sprintf("the machine became unreachable from machine %d at %s UTC", observer, since.Format(time.DateTime))
			returned := fmt.Sprintf("the machine is reachable again from machine %d after %s", observer, c.Now.Sub(since).Round(time.Second))
			r.Events = append(r.Events, system.Event{Type: events.MachineFailed, Machine: m.ID, Text: failed},
				system.Event{Type: events.MachineReturned, Machine: m.ID, Text: returned})
			delete(r.Unreachable, m.ID)
			changed = true
		}
	}
	if changed && save {
		j.saveLocked()
	}
}
