package explore

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file compares the data of replicas and of regions. It reads their memory, because that takes
// no virtual time, and shows every key with its exact expiry time. Machine.Digest omits those
// times.

// contents describes the keys of a replica or a region.
type contents map[keyName]keyState

type keyName struct {
	db  int
	key string
}

type keyState struct {
	digest   [20]byte // It includes the expiry times of hash fields.
	expireAt int64
}

// add adds the keys of a replica. With servedOnly, it omits those that a migration has left behind.
func (c contents) add(m *fsm.Machine, servedOnly bool) {
	served, _ := m.Owned()
	for db := range m.Keyspace().Databases() {
		if keys := m.Keyspace().DB(db); keys.Len() > 0 {
			keys.Scan(0, math.MaxInt, func(e *keyspace.Entry) {
				if key := []byte(e.Key()); !servedOnly || served == nil || served.Has(hashslot.Of(key)) {
					c[keyName{db, string(key)}] = keyState{m.DigestValue(db, key), e.ExpireAt()}
				}
			})
		}
	}
}

// compare returns an error that names a key in which the contents differ, if there is one.
func (c contents) compare(want contents) error {
	all := maps.Clone(want)
	maps.Copy(all, c)
	for name := range all {
		if c[name] != want[name] {
			return fmt.Errorf("%q in database %d is %v instead of %v", name.key, name.db, c[name], want[name])
		}
	}
	return nil
}

func (s keyState) String() string {
	if s == (keyState{}) {
		return "missing"
	}
	return fmt.Sprintf("%x with the expiry time %d", s.digest[:4], s.expireAt)
}

// eachReplica calls visit for the replicas of all shards in a region.
func (w *world) eachReplica(region int, visit func(host string, shard uint32, m *fsm.Machine)) {
	for _, member := range w.members(region) {
		if n := member.node(); n != nil && !slices.Contains(member.args, "--quorate-witness") {
			for id, g := range n.Groups() {
				g.View(func(m *fsm.Machine) { visit(member.name, id, m) })
			}
		}
	}
}

// compareReplicas returns an error unless the replicas of each shard have the same data. The region
// must have converged.
func (w *world) compareReplicas(region int) (err error) {
	first := map[uint32]contents{}
	w.eachReplica(region, func(host string, shard uint32, m *fsm.Machine) {
		c := contents{}
		if c.add(m, false); first[shard] == nil {
			first[shard] = c
		} else if differs := c.compare(first[shard]); differs != nil {
			err = fmt.Errorf("shard %d at %s: %w", shard, host, differs)
		}
	})
	return err
}

// compareRegions returns an error unless the secondary region has the data of the primary region.
func (w *world) compareRegions() error {
	of := func(region int) contents {
		c, seen := contents{}, map[uint32]bool{}
		w.eachReplica(region, func(_ string, shard uint32, m *fsm.Machine) {
			if !seen[shard] {
				seen[shard] = true
				c.add(m, true)
			}
		})
		return c
	}
	return of(secondaryRegion).compare(of(primaryRegion))
}
