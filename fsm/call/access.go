package call

import (
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// Each key has a 24-bit access word, from which eviction chooses its victims. Under an LRU policy it
// is the time of the last access in seconds. Under an LFU policy it is a time in minutes followed by
// an 8-bit logarithmic counter. Access words are local to a replica, and may differ between replicas.
//
// Source: "Using Redis as an LRU cache" in the Redis 7.0 docs.

// Access says how a command updates the access words of its keys.
type Access struct {
	Clock     uint32 // The time in seconds, or in minutes with LFU.
	LogFactor uint32 // lfu-log-factor
	DecayTime uint32 // lfu-decay-time
	LFU       bool
	Skip      bool // The client has sent CLIENT NO-TOUCH.
}

const (
	// MaxClock is the value after which the LRU clock wraps around.
	MaxClock = 1<<24 - 1
	// InitialFrequency is the LFU counter of a new key. It keeps the key from being evicted first.
	InitialFrequency = 5
)

// Fresh returns the access word of a new key.
func (a Access) Fresh() uint32 {
	if a.LFU {
		return a.Clock<<8 | InitialFrequency
	}
	return a.Clock
}

// Frequency returns the LFU counter of an access word, reduced by its decay.
func (a Access) Frequency(word uint32) uint32 {
	counter := word & 255
	if a.DecayTime == 0 {
		return counter
	}
	minutes := (a.Clock - word>>8) & 0xffff
	return counter - min(counter, minutes/a.DecayTime)
}

// Idle returns the seconds since the last access that an LRU access word records.
func (a Access) Idle(word uint32) int64 { return int64((a.Clock - word) & MaxClock) }

// Restore sets the idle time or the frequency of e, whichever the policy uses. It ignores a negative
// value.
func (a Access) Restore(e *keyspace.Entry, idleSeconds, frequency int64) {
	switch {
	case a.LFU:
		if frequency >= 0 {
			e.SetAccess(a.Clock<<8 | uint32(min(frequency, 255)))
		}
	case idleSeconds >= 0:
		e.SetAccess(a.Clock - uint32(min(idleSeconds, MaxClock)))
	}
}

// AccessPolicy returns how the call updates access words.
func (c *ReadCall) AccessPolicy() *Access { return &c.env.Access }

// Touch records an access to e. Of two concurrent accesses, one may be lost.
func (env *Env) Touch(e *keyspace.Entry) {
	switch {
	case env.Access.Skip:
	case env.Access.LFU:
		env.countAccess(e)
	default:
		e.SetAccess(env.Access.Clock)
	}
}

// countAccess increments an LFU counter with a probability that falls as the counter grows. It does
// not consume the call's random numbers, because replicas may use different policies.
func (env *Env) countAccess(e *keyspace.Entry) {
	a := env.Access
	counter := a.Frequency(e.Access())
	if counter < 255 {
		luck := env.Random.Fork(uint64(env.Hits)<<32 ^ uint64(hashslot.Of([]byte(e.Key()))) ^ 0x6c62272e07bb0142)
		above := max(int(counter)-InitialFrequency, 0)
		// The probability is one in above*LogFactor+1.
		if luck.Uint64()>>32*(uint64(above)*uint64(a.LogFactor)+1) < 1<<32 {
			counter++
		}
	}
	e.SetAccess(a.Clock<<8 | counter)
}
