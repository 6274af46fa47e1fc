package fsm

import (
	"sync/atomic"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
)

// Policy is what is evicted when memory is short: maxmemory-policy.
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

// PolicyNamed returns the policy of a name in lower case.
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

// volatile reports whether only keys with an expiry are evicted.
func (p Policy) volatile() bool { return p >= VolatileLRU }

// MemoryLimit is what limits the use of memory on this node. It is no part
// of the replicated state: the leader's is what counts, and what it decides by
// it goes through the log.
type MemoryLimit struct {
	Max       int64 // bytes that the data may take: maxmemory, or a group's share of it (Machine.Limit); 0: no limit
	Policy    Policy
	Samples   int // maxmemory-samples
	Tenacity  int // maxmemory-eviction-tenacity, 0 to 100
	LogFactor int // lfu-log-factor
	DecayTime int // lfu-decay-time, minutes

	ScriptSteps, ScriptBytes int64 // quorate-script-steps, quorate-script-memory; 0: the interpreter's own bounds

	// Elsewhere says that other replicas on the node have keys to evict: where this group has none, it refuses nothing.
	Elsewhere bool
	// Others is how many bytes the other groups are to free for the growth that was asked about, and Least the score below which a key
	// of this one stays, as theirs are better evicted. See Alone.
	Others int64
	Least  uint64
	// Ahead is how many bytes are to be free before somebody needs them: then nobody waits for other groups.
	Ahead int64
}

// Alone has the group make room without the others.
func (l *MemoryLimit) Alone() { l.Max, l.Others, l.Least = max(l.Max-l.Others, 1), 0, 0 }

// Memory holds the limit in force for all groups of a node. Safe for concurrent use.
type Memory struct{ limit atomic.Pointer[MemoryLimit] }

var defaultMemory = MemoryLimit{Samples: 5, Tenacity: 10, LogFactor: 10, DecayTime: 1}

// Load returns the limit in force, which must not be changed: that of Redis's
// defaults if none was stored.
func (m *Memory) Load() *MemoryLimit {
	if m == nil {
		return &defaultMemory
	}
	if l := m.limit.Load(); l != nil {
		return l
	}
	return &defaultMemory
}

// Store puts a limit in force.
func (m *Memory) Store(l MemoryLimit) { m.limit.Store(&l) }

// StartupMemory is what Used says of a group without data: about what its empty
// dictionaries take. Redis counts something like it, too.
const StartupMemory = 1 << 20

// Used estimates the bytes of memory that the group's data take. Replicas that
// have applied the same entries agree on it.
func (m *Machine) Used() int64 { return StartupMemory + m.ks.Used() }

func accessAt(now int64, l *MemoryLimit) call.Access {
	if l.Policy.lfu() {
		return call.Access{Clock: uint32(now/60000) & 0xffff, LFU: true, LogFactor: uint32(l.LogFactor), DecayTime: uint32(l.DecayTime)}
	}
	return call.Access{Clock: uint32(now/1000) & call.MaxClock}
}

// accessed sets what is known about the accesses to a key, for RESTORE: with an
// LRU policy the seconds since the last one, with an LFU policy the counter.
// A negative number is none. Redis 7.0's objectSetLRUOrLFU.
func (c *frame) accessed(key []byte, idleSeconds, frequency int64) {
	if e := c.Peek(key); e != nil {
		c.Access.Restore(e, idleSeconds, frequency)
	}
}

// Full reports whether commands that may need memory are refused in the running
// entry: the leader has found nothing to evict, and more is used than allowed.
func (m *Machine) Full() bool { return m.deny > 0 && m.Used() > m.deny }

// refuses reports whether a step must not run because it may need memory.
func (m *Machine) refuses(op *Op) bool { return m.Full() && m.needsMemory(op) && !m.inPlace(op) }

// needsMemory reports whether a step may need memory, as far as its command says
// or the flags of the script that it runs.
func (m *Machine) needsMemory(op *Op) bool {
	if op.Cmd == nil || op.Cmd.Write == nil {
		return false
	}
	return op.Cmd.Flags.Has(command.DenyOOM) || op.Cmd.RunsScript() && m.Scripting.scriptNeedsMemory(op)
}

// refusesTx reports whether a transaction must not run because one of its
// commands may need memory.
func (m *Machine) refusesTx(tx []Op) bool {
	if !m.Full() {
		return false
	}
	for i := range tx {
		// Where keys are borrowed the value of one may be there or not: see had.
		if m.needsMemory(&tx[i]) && (m.KeyLoans.step != nil || !m.inPlace(&tx[i])) {
			return true
		}
	}
	return false
}

// Limit returns the limit in force, with the share of maxmemory that the group's data may take at the moment if they
// are about to grow by so many bytes. It depends on what else the node holds, so nothing that is applied may ask for it:
// the leader decides by it what it puts into the log, and which reads it refuses.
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

// Refused answers a unit that consists of nothing but commands which may need
// memory, of slots that the group serves, and reports true; it has not run. Of
// others it says false. The caller has found that the group is out of memory.
func (m *Machine) Refused(u *Unit) bool {
	for i := range u.Ops {
		op := &u.Ops[i]
		if op.Cmd == nil || op.Cmd.Write == nil || !op.Cmd.Flags.Has(command.DenyOOM) || m.unserved(op.slot(m), op.Across) >= 0 {
			return false
		}
	}
	for range u.Ops {
		u.Reply.Error(errOOM)
	}
	return len(u.Ops) > 0
}
