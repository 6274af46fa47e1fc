package admin

import (
	"cmp"
	"crypto/sha1"
	"encoding/hex"
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/transport"
)

// This file has CLUSTER MYSHARDID and CLUSTER SLOT-STATS, which Redis added after 7.0. The replies
// match Redis 8.2.

// clusterMyShardID implements CLUSTER MYSHARDID.
func (cc *ClusterCommands) clusterMyShardID(s *transport.Session, _ [][]byte) {
	s.BulkString(shardID(cc.a.Node.Map(), cc.a.Node.ID()))
}

// shardID returns the ID that a master shares with its replicas. It is derived from the Raft
// group's ID, so it survives failovers. A master that has never had slots has no group, and its
// node ID is used instead.
func shardID(m *slots.Map, node string) string {
	master := node
	if n := m.Nodes[node]; n != nil {
		if of := m.MasterOf(n); of != nil {
			master = of.ID
		}
	}
	what := master
	if g := m.HomeOf(master); g != nil {
		what = strconv.Itoa(int(g.ID))
	}
	sum := sha1.Sum([]byte(m.Cluster + "/" + what)) // Only an identifier, so SHA-1 is sufficient.
	return hex.EncodeToString(sum[:])
}

// slotStat is a slot with the number of its keys.
type slotStat struct{ slot, keys int }

// clusterSlotStats implements CLUSTER SLOT-STATS SLOTSRANGE start end and ORDERBY metric [LIMIT limit] [ASC | DESC], for the
// slots of this node's shard.
func (cc *ClusterCommands) clusterSlotStats(s *transport.Session, args [][]byte) {
	first, last, limit, order := uint16(0), uint16(hashslot.Count-1), hashslot.Count, 0
	switch {
	case word(args[2], "SLOTSRANGE") && len(args) == 5:
		var ok bool
		if first, ok = clusterSlot(s, args[3]); !ok {
			return
		}
		if last, ok = clusterSlot(s, args[4]); !ok {
			return
		}
		if first > last {
			s.Error("ERR Start slot number " + strconv.Itoa(int(first)) + " is greater than end slot number " + strconv.Itoa(int(last)))
			return
		}
	case word(args[2], "ORDERBY"):
		if !word(args[3], "KEY-COUNT") {
			s.Error("ERR Unrecognized sort metric for ORDERBY.")
			return
		}
		var problem string
		if limit, order, problem = slotStatsOrder(args[4:]); problem != "" {
			s.Error("ERR " + problem)
			return
		}
	default:
		wrongClusterArgs(s, args)
		return
	}
	stats, problem := cc.slotStats(int(first), int(last))
	if problem != "" {
		s.Error(problem)
		return
	}
	if order != 0 {
		slices.SortStableFunc(stats, func(x, y slotStat) int { return order * cmp.Compare(x.keys, y.keys) })
	}
	stats = stats[:min(limit, len(stats))]
	s.Array(len(stats))
	for _, st := range stats {
		s.Array(2)
		s.Int(int64(st.slot))
		s.Map(1)
		s.BulkString("key-count")
		s.Int(int64(st.keys))
	}
}

// slotStatsOrder reads what follows the metric. order is 1 for ascending, and -1 for descending.
func slotStatsOrder(args [][]byte) (limit, order int, problem string) {
	limit, order = hashslot.Count, -1
	limits, orders := 0, 0
	for i := 0; i < len(args); i++ {
		switch {
		case word(args[i], "LIMIT") && i+1 < len(args):
			i++
			n, ok := keyspace.ParseInt(args[i])
			if !ok {
				return 0, 0, "value is not an integer or out of range"
			}
			if n < 1 || n > hashslot.Count {
				return 0, 0, "Limit has to lie in between 1 and 16384 (maximum number of slots)."
			}
			limit = int(n)
			limits++
		case word(args[i], "ASC"):
			order = 1
			orders++
		case word(args[i], "DESC"):
			order = -1
			orders++
		default:
			return 0, 0, "syntax error"
		}
		if limits > 1 || orders > 1 {
			return 0, 0, "Multiple filters of the same type are disallowed."
		}
	}
	return limit, order, ""
}

// slotStats counts the keys of each slot in [first, last] that this node's shard serves, or returns
// an error reply.
func (cc *ClusterCommands) slotStats(first, last int) (stats []slotStat, problem string) {
	m := cc.a.Node.Map()
	for _, id := range m.GroupIDs() {
		ranges := m.RangesOf(id)
		if len(ranges) == 0 {
			continue
		}
		g, problem := cc.a.Node.Reads.SlotReplica(ranges[0].First)
		if problem != "" {
			return nil, problem
		}
		if g == nil {
			continue
		}
		g.View(func(mm *fsm.Machine) {
			for _, r := range ranges {
				for slot := max(first, r.First); slot <= min(last, r.Last); slot++ {
					stats = append(stats, slotStat{slot, mm.Keyspace().KeysInSlot(uint16(slot))})
				}
			}
		})
	}
	slices.SortFunc(stats, func(x, y slotStat) int { return cmp.Compare(x.slot, y.slot) })
	return stats, ""
}
