package store

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// This file tells whether a group's replicas are distant. If so, the leader does not wait for one
// round trip before it begins the next. That applies to log entries (flight.go), and to the rounds
// of messages that confirm its leadership for reads (rounds.go).

// A distantTransport measures the network, and can send entries without waiting for the answers to
// earlier ones. peer.GroupTransport documents the methods.
type distantTransport interface {
	RoundTrip(raft.ServerID, raft.ServerAddress) (time.Duration, bool)
	StartAppend(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (wait func() error)
}

const (
	// farRoundTrip is the network round trip from which entries and confirmation rounds overlap.
	// Below it, the processor time of more messages outweighs the waiting that they save.
	farRoundTrip = 500 * time.Microsecond
	// distanceLasts is how long a result of Replica.distance is reused.
	distanceLasts = 250 * time.Millisecond
)

// cachedDistance is the last result of Replica.distance.
type cachedDistance struct {
	value   atomic.Int64 // A time.Duration.
	checked atomic.Pointer[time.Time]
}

// distance returns the network round trip to the nearest majority of voters. It returns zero if
// that is unknown or shorter than farRoundTrip. The result affects only speed, never correctness.
func (r *Replica) distance() time.Duration {
	if at := r.far.checked.Load(); at == nil || time.Since(*at) > distanceLasts {
		now, trip := time.Now(), r.MajorityRoundTrip()
		if trip < farRoundTrip {
			trip = 0
		}
		r.far.value.Store(int64(trip))
		r.far.checked.Store(&now)
	}
	return time.Duration(r.far.value.Load())
}

// distanceTo is like distance for one member.
func (r *Replica) distanceTo(id raft.ServerID, addr raft.ServerAddress) time.Duration {
	if t, ok := r.trans.(distantTransport); ok {
		if trip, known := t.RoundTrip(id, addr); known && trip >= farRoundTrip {
			return trip
		}
	}
	return 0
}

// MajorityRoundTrip returns the network round trip to the nearest majority of voters, or zero if it
// is unknown or this replica is the only voter.
func (r *Replica) MajorityRoundTrip() time.Duration { return r.majorityRoundTripWithout("") }

// farthestVoter returns the longest distance to a voter.
func (r *Replica) farthestVoter() (longest time.Duration) {
	voters, _ := r.voters()
	for _, s := range voters {
		longest = max(longest, r.distanceTo(s.ID, s.Address))
	}
	return longest
}

// majorityRoundTripWithout is like MajorityRoundTrip if the given voter has failed.
func (r *Replica) majorityRoundTripWithout(failed raft.ServerID) time.Duration {
	t, ok := r.trans.(distantTransport)
	if !ok {
		return 0
	}
	voters, need := r.voters()
	var trips []time.Duration
	for _, s := range voters {
		if trip, known := t.RoundTrip(s.ID, s.Address); known && s.ID != failed {
			trips = append(trips, trip)
		}
	}
	if need == 0 || len(trips) < need {
		return 0
	}
	slices.Sort(trips)
	return trips[need-1]
}
