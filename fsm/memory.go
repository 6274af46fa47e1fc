package fsm

import (
	"sync/atomic"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
)

// Policy is a value of maxmemory-policy. It selects the keys to evict when memory is short.
type Policy uint8

// The policies of Redis 7.0.
const (
	NoEviction Policy = iota
	AllKeysLRU
	AllKeysLFU
	AllKeysRandom
	VolatileLRU
	VolatileLFU
	VolatileRandom
	VolatileTTL
)

var policyNames = [...]string{"noeviction", "allkeys-lru", "allkeys-lfu", "allkeys-random",
	"volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"}

// String returns the name that maxmemory-policy has for p.
func (p Policy) String() string { return policyNames[p] }

// PolicyNamed returns the policy with the given lower-case name.
func PolicyNamed(name string) (Policy, bool) {
	for i, n := range policyNames {
		if n == name {
			return Policy(i), true
		}
	}
	return 0, false
}

// lfu reports whether the policy needs to know how often keys are accessed.
func (p Policy) lfu() bool { return p == AllKeysLFU || p == VolatileLFU }

// UsesAccesses reports whether the policy chooses keys by when or how often they were accessed.
func (p Policy) UsesAccesses() bool { return p.Ages() || p.lfu() }

// volatile reports whether only keys with an expiry are evicted.
func (p Policy) volatile() bool { return p >= VolatileLRU }

// MemoryLimit holds this node's memory settings. They are not replicated. Only the primary's
// settings count, and the decisions that it bases on them go through the log.
type MemoryLimit struct {
	Max       int64 // maxmemory in bytes, or a shard's share (Machine.Limit). Zero is no limit.
	Policy    Policy
	Samples   int // maxmemory-samples
	Tenacity  int // maxmemory-eviction-tenacity, 0 to 100
	LogFactor int // lfu-log-factor
	DecayTime int // lfu-decay-time, minutes

	// ScriptSteps and ScriptBytes are quorate-script-steps and quorate-script-memory. Zero selects
	// the interpreter's own limit.
	ScriptSteps, ScriptBytes int64

	// Elsewhere means that the node can evict keys, so this shard refuses no command even if it has
	// none.
	Elsewhere bool
	// Others is the number of bytes that the other shards should free. The server leaves it zero.
	Others int64
	// Least is the score below which this shard keeps its keys, because others have better candidates.
	Least uint64
	// Ahead has no effect, and remains for compatibility.
	Ahead int64
}

// Alone changes the limit so that the shard frees all the memory without the other shards.
func (l *MemoryLimit) Alone() { l.Max, l.Others, l.Least = max(l.Max-l.Others, 1), 0, 0 }

// Memory holds the current limit for all shards of a node. It is safe for concurrent use.
type Memory struct{ limit atomic.Pointer[MemoryLimit] }

var defaultMemory = MemoryLimit{Samples: 5, Tenacity: 10, LogFactor: 10, DecayTime: 1}

// Load returns the current limit, or Redis's defaults if none was stored. The caller must not
// modify it.
func (m *Memory) Load() *MemoryLimit {
	if m == nil {
		return &defaultMemory
	}
	if l := m.limit.Load(); l != nil {
		return l
	}
	return &defaultMemory
}

// Store sets the current limit.
func (m *Memory) Store(l MemoryLimit) { m.limit.Store(&l) }

// StartupMemory is what Used returns for an empty shard: roughly the size of its empty
// dictionaries. Redis counts a similar overhead.
const StartupMemory = 1 << 20

// Used estimates the size of the shard's data and search indexes in bytes. Without indexes, it is
// equal on replicas that have applied the same entries. Apply must not depend on it.
func (m *Machine) Used() int64 { return StartupMemory + m.ks.Used() + m.indexes.MemUsage() }

func accessAt(now int64, l *MemoryLimit) call.Access {
	if l.Policy.lfu() {
		return call.Access{Clock: uint32(now/60000) & 0xffff, LFU: true, LogFactor: uint32(l.LogFactor), DecayTime: uint32(l.DecayTime)}
	}
	return call.Access{Clock: uint32(now/1000) & call.MaxClock}
}

// accessed sets a key's access counter under an LFU policy, and otherwise its idle time, for
// RESTORE. It ignores a negative value.
//
// Source: objectSetLRUOrLFU in Redis 7.0.
func (c *frame) accessed(key []byte, idleSeconds, frequency int64) {
	if e := c.Peek(key); e != nil {
		c.Access.Restore(e, idleSeconds, frequency)
	}
}

// Full reports whether the running entry refuses commands that may need memory, because the primary
// found nothing to evict and usage exceeds the limit.
func (m *Machine) Full() bool { return m.deny > 0 && StartupMemory+m.ks.Used() > m.deny }

// refuses reports whether op must be refused for lack of memory.
func (m *Machine) refuses(op *Op) bool { return m.Full() && m.needsMemory(op) && !m.inPlace(op) }

// needsMemory reports whether op may need memory, according to the flags of its command or script.
func (m *Machine) needsMemory(op *Op) bool {
	if op.Cmd == nil || op.Cmd.Write == nil {
		return false
	}
	return m.deniedWhenFull(op.Cmd) || op.Cmd.RunsScript() && m.Scripting.scriptNeedsMemory(op)
}

// refusesTx reports whether a transaction must not run because one of its
// commands may need memory.
func (m *Machine) refusesTx(tx []Op) bool {
	if !m.Full() {
		return false
	}
	for i := range tx {
		// A cross-shard transaction may have only a standIn for a value, so inPlace does not apply.
		if m.needsMemory(&tx[i]) && (m.KeyLoans.step != nil || !m.inPlace(&tx[i])) {
			return true
		}
	}
	return false
}

// Limit returns the current limit, with the share of maxmemory that the shard may use if its data
// is about to grow by growth bytes. The share depends on the node's other data, so Apply must never
// call it. The primary uses it to decide what to log and which reads to refuse.
func (m *Machine) Limit(growth int64) MemoryLimit {
	l := *m.memory.Load()
	if l.Max > 0 && m.share != nil {
		return m.share(l, m.Used(), growth)
	}
	return l
}

// OutOfMemory reports whether more memory is used than allowed and nothing can
// be evicted. Commands that may need memory need not be proposed then.
func (m *Machine) OutOfMemory() bool {
	if l := m.memory.Load(); l.Max == 0 || m.CanEvict(l) {
		return false
	}
	l := m.Limit(0)
	return m.Used() > l.Max && !l.Elsewhere
}

// Refused answers a batch with OOM errors, without running it, and returns true if it consists only
// of writes that may need memory, in slots that the shard serves. Otherwise it does nothing. The
// caller has established that the shard is out of memory.
func (m *Machine) Refused(u *Unit) bool {
	for i := range u.Ops {
		op := &u.Ops[i]
		if op.Cmd == nil || op.Cmd.Write == nil || !op.Cmd.Flags.Has(command.DenyOOM) || m.unserved(op.slot(m), op.Across) >= 0 {
			return false
		}
	}
	u.Fail(u.Ops, errOOM)
	return len(u.Ops) > 0
}
