package restores

import (
	"fmt"
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/slots"
)

// This file checks that a backup fits into memory before an atomic restore deletes the old data. At
// that point, each shard has staged its part of the backup on disk, and reports the memory that it
// will need. The Redis streams of change captures (CHANGES) also take memory, and are trimmed if
// necessary.

// A server accepts the write that takes it over maxmemory, so the backup of a full database can
// exceed that limit. A restore therefore allows some excess.
const (
	tolerance    = 50       // An excess of maxmemory/tolerance is always allowed.
	maxLastWrite = 32 << 20 // A restore by commands can exceed the limit by this much too.
)

// lastWrite returns the additional excess that is allowed for the write that crossed the limit: the
// size of the largest key, up to maxLastWrite. It returns 0 if the policy can evict keys, because
// the excess would then evict restored data.
func lastWrite(all []staging.Status) (bytes int64) {
	for _, st := range all {
		if st.Evictable {
			return 0
		}
		bytes = max(bytes, st.Largest)
	}
	return min(bytes, maxLastWrite)
}

// verdict describes data that fits.
type verdict struct {
	trim bool // The data fits only without the entries of capture streams.
	full bool // It leaves hardly any memory free.
}

func (v verdict) warnings() (all []string) {
	if v.trim {
		all = append(all, "the streams of the server's captures were trimmed to make room for the data")
	}
	if v.full {
		all = append(all, "the data fills maxmemory, so the server will evict keys or refuse writes")
	}
	return all
}

// fit checks that every node can hold the staged data of its shards. Only primaries report their limits, so
// it applies the lowest of those to all nodes.
func fit(all []staging.Status, m *slots.Map, cluster bool) (v verdict, err error) {
	limit, capacity := int64(math.MaxInt64/2), int64(math.MaxInt64)
	nodes, shards := map[string][]staging.Status{}, map[string][]staging.Status{}
	for _, st := range all {
		if capacity = min(capacity, st.Capacity); st.MaxMemory > 0 {
			limit = min(limit, st.MaxMemory)
		}
		shards[strconv.Itoa(int(st.Shard))] = []staging.Status{st}
		members := []string{""} // A single node has no slot map.
		if g := m.Groups[st.Shard]; g != nil {
			members = g.Members
		}
		for _, id := range members {
			if n := m.Nodes[id]; n == nil || !n.Witness {
				nodes[id] = append(nodes[id], st)
			}
		}
	}
	limited := nodes
	if cluster && !m.LimitsNodes() { // maxmemory applies to each shard separately.
		limited = shards
	}
	data, total := largest(limited, cluster)
	if data > limit+limit/tolerance+lastWrite(all) {
		return v, tooLarge(data, limit, "maxmemory")
	}
	v = verdict{trim: total > data && total > limit-limit/tolerance, full: data > limit-limit/tolerance}
	if data, total = largest(nodes, cluster); data > capacity {
		return v, tooLarge(data, capacity, "the memory of a node")
	}
	v.trim = v.trim || total > capacity
	return v, nil
}

func tooLarge(need, limit int64, what string) error {
	return fmt.Errorf("OOM the data needs %d bytes, but only %d fit into %s", need, limit, what)
}

// largest returns the most memory that any of the sets of shards needs, without and with the streams of
// captures.
func largest(sets map[string][]staging.Status, cluster bool) (data, total int64) {
	for _, set := range sets {
		var own, streams int64 = fsm.StartupMemory, 0
		if cluster {
			own *= int64(len(set))
		}
		for _, st := range set {
			own, streams = own+st.Memory, streams+st.Streams
		}
		data, total = max(data, own), max(total, own+streams)
	}
	return data, total
}

// capacity estimates how much data this process can hold. Data needs up to half as much again for garbage
// and fragmentation.
func (r *Restores) capacity() (bytes int64) {
	for _, g := range r.n.Groups() {
		bytes += g.Eviction.UsedMemory()
	}
	return bytes + headroom.Left()/3*2
}
