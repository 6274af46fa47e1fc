package fsm

import (
	"cmp"
	"math"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/rules"
)

// This file keeps values that grow in large steps, such as Bloom filters, within maxmemory and the
// free memory. A command reserves the bytes before it allocates them (WriteCall.Reserve), and all
// replicas must give it the same answer.
//
// Some allocations cannot be predicted when a command is proposed: whether BF.ADD doubles a filter
// depends on the commands that are logged before it. Command.Needs would miss those in a pipeline.
// Instead, the primary starts an entry that may reserve memory with the line
//
//	#ceiling <bytes>
//
// and every replica refuses a reservation that would make the shard's keys exceed that size. If a
// shard runs commands of a cross-shard transaction after the commit, they may instead reserve what
// was free when it locked their keys (lending_commands.go).

var ceilingCommand = &Command{Write: onWrite(setCeiling), Level: rules.Sketches, Spec: command.Spec{Name: "#CEILING", Arity: 2}}

// Reserves reports whether an operation of the batch may call WriteCall.Reserve.
func (u *Unit) Reserves() bool { return anyReserves(u.Ops) }

func anyReserves(ops []Op) bool {
	for i := range ops {
		cmd := ops[i].Cmd
		if cmd != nil && (cmd.Reserves || cmd.RunsScript() || Wraps(cmd)) || len(ops[i].Tx) > 0 && anyReserves(ops[i].Tx) {
			return true
		}
	}
	return false
}

// Ceiling returns the operation that limits the reservations of the next entry to what maxmemory
// allows, and to free bytes. It returns nil if there is no maxmemory and free is math.MaxInt64.
func (m *Machine) Ceiling(free int64) []Op {
	ceiling := m.ceilingFor(m.Reservable(free))
	if ceiling == 0 {
		return nil
	}
	return []Op{{Cmd: ceilingCommand, Slot: -1, Args: [][]byte{[]byte("#ceiling"), strconv.AppendInt(nil, ceiling, 10)}}}
}

// Reservable lowers free to what maxmemory allows. It returns -1 instead of zero, which would mean
// no limit. It depends on this node's state, so Apply must not call it.
func (m *Machine) Reservable(free int64) int64 {
	switch l := m.Limit(0); {
	case l.Max == 0:
	// Elsewhere means that the node can evict keys, even if this shard has none.
	case l.Elsewhere || m.CanEvict(&l): // As after any write, eviction then restores the limit.
		free = min(free, m.memory.Load().Max-StartupMemory)
	default:
		free = min(free, l.Max-m.Used())
	}
	return cmp.Or(free, -1)
}

// ceilingFor returns the ceiling that leaves the given room. For both, zero means that there is no limit.
func (m *Machine) ceilingFor(room int64) int64 {
	if room == 0 || room >= math.MaxInt64-m.ks.Used() {
		return 0
	}
	return max(m.ks.Used()+room, 1)
}

func setCeiling(c *frame) {
	if n, err := strconv.ParseInt(string(c.Args[1]), 10, 64); err == nil {
		c.m.ceiling = n
	}
}

// mayReserve serves WriteCall.Reserve. If the bytes fit below the ceiling, it may wait for a
// garbage collection to make room for them. Keyspace.Used omits the keys that are being modified.
func (m *Machine) mayReserve(bytes int64) bool {
	if m.ceiling > 0 && m.ks.Used()+bytes > m.ceiling {
		return false
	}
	m.collectIfShort(bytes)
	return true
}
