package call

import (
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// ReadCall is one run of a read command. The arguments and all values that it looks up are valid
// only until the handler returns. Several reads may run at the same time.
type ReadCall struct {
	Request
	DB int // The selected database.

	env *Env
}

// Now returns the time of the call in Unix milliseconds.
func (c *ReadCall) Now() int64 { return c.env.Time }

// Clock is Now for the times that a command stores in a value. While an append-only file is replayed,
// Now is zero so that nothing expires, but Clock is the real time.
func (c *ReadCall) Clock() int64 {
	if c.env.Time == 0 {
		return c.Shard().ReplayTime
	}
	return c.env.Time
}

// Rand returns the call's random numbers. In a write, they are the same on all replicas.
func (c *ReadCall) Rand() *Rand { return &c.env.Random }

// Limits returns the thresholds of the compact encodings.
func (c *ReadCall) Limits() *keyspace.Limits { return &c.env.Data.Limits }

// Level returns the shard's feature level. A write should use WriteCall.Rules instead.
func (c *ReadCall) Level() rules.Level { return c.env.ShardLevel }

// Strict reports whether to reject malformed arguments that Redis 7.0 accepts and later versions do
// not. This depends on the feature level, because scripts can store replies.
func (c *ReadCall) Strict() bool { return c.Level().Has(rules.StrictArguments) }

// InScript reports whether a script runs the command.
func (c *ReadCall) InScript() bool { return c.env.Scripted }

// MayDiffer reports whether the reply goes only to the client, so that it may depend on the replica.
func (c *ReadCall) MayDiffer() bool { return c.env.Unlogged }

// Shard describes the shard on which the command runs.
func (c *ReadCall) Shard() Shard { return c.env.Host.Shard() }

// Regions returns the shard's view of replication between regions.
func (c *ReadCall) Regions() Regions { return c.env.Host.Regions() }

// Clustered reports whether clients see hash slots and only database 0, as in Redis Cluster.
func (c *ReadCall) Clustered() bool {
	s := c.Shard()
	return s.Cluster && s.Databases == 1
}

// RequireLog reports that this read has something to store, such as a cached result. The machine
// then runs Command.Logged through the log instead, where it can.
func (c *ReadCall) RequireLog() { c.env.NeedsLog = true }

// AddWork charges the calling script, if any, for work that the size of the keys does not predict.
// The number of steps must be the same on all replicas.
func (c *ReadCall) AddWork(steps int64) { c.env.Work += steps }

// Scanned is AddWork for a command that Seeks. A step is one element, or 64 bytes.
func (c *ReadCall) Scanned(steps int64) {
	if c.Level().Has(rules.Allowances) {
		c.AddWork(max(steps, 0))
	}
}

// WorkDone returns a counter that AddWork raises. Only differences within one command are meaningful.
func (c *ReadCall) WorkDone() int64 { return c.env.Work }

// SlotOf returns the hash slot of a key.
func (c *ReadCall) SlotOf(key []byte) uint16 {
	if len(key) > 0 && &key[0] == c.env.KnownKey {
		return c.env.KnownSlot
	}
	return hashslot.Of(key)
}

// Peek returns the entry of key, or nil. It counts neither as a hit or miss nor as an access.
func (c *ReadCall) Peek(key []byte) *keyspace.Entry {
	return c.Alive(c.Database().Find(c.SlotOf(key), key))
}

// Inspect is like Peek, but counts as a hit or a miss.
func (c *ReadCall) Inspect(key []byte) *keyspace.Entry {
	e := c.Peek(key)
	if c.CountLookup(e); e == nil {
		c.env.Host.Missed(key)
	}
	return e
}

// CountLookup counts a hit, or a miss if e is nil. It raises no event.
func (c *ReadCall) CountLookup(e *keyspace.Entry) {
	if e == nil {
		c.env.Misses++
	} else {
		c.env.Hits++
	}
}

// Find is like Inspect, but also counts as an access to the key.
func (c *ReadCall) Find(key []byte) *keyspace.Entry {
	e, env := c.Peek(key), c.env
	if e == nil {
		env.Misses++
		env.Host.Missed(key)
		return nil
	}
	env.Hits++
	switch { // This is Touch, which the compiler does not inline.
	case env.Access.Skip:
	case env.Access.LFU:
		env.countAccess(e)
	default:
		e.SetAccess(env.Access.Clock)
	}
	return e
}

// FindKind is like Find, for a value of one type. It returns nil and true for a missing key. For a
// value of another type, it writes the WRONGTYPE error and returns false.
func (c *ReadCall) FindKind(key []byte, kind keyspace.Kind) (*keyspace.Entry, bool) {
	return c.checkKind(c.Find(key), kind)
}

func (c *ReadCall) checkKind(e *keyspace.Entry, kind keyspace.Kind) (*keyspace.Entry, bool) {
	if e != nil && e.Kind() != kind {
		c.Error(ErrWrongType)
		return nil, false
	}
	return e, true
}

// Database returns the selected database, for commands that iterate over its keys. They must skip
// entries that are not Alive or not Visible.
func (c *ReadCall) Database() *keyspace.DB { return c.env.Data.DB(c.DB) }

// Visible reports whether clients may see an entry. They must not if its slot is migrating, and
// this shard does not serve it.
func (c *ReadCall) Visible(e *keyspace.Entry) bool { return c.env.Host.Visible(e) }

// Alive returns e, or nil if e is nil or has expired.
func (c *ReadCall) Alive(e *keyspace.Entry) *keyspace.Entry {
	if e == nil {
		return nil
	}
	if at := e.ExpireAt(); at != 0 && c.Expired(at) {
		return nil
	}
	if at := e.NextFieldExpiry(); at != 0 && c.Passed(at) {
		if h := c.LiveHash(e.Hash()); h.allExpired() {
			return nil
		}
	}
	return e
}

// Passed reports whether an expiry time, in Unix milliseconds, has passed.
func (c *ReadCall) Passed(at int64) bool { return at <= c.env.Time && !c.env.Host.KeepsExpired() }

// Expired reports whether a read must hide something that expires at the given time. Zero means no
// expiry. If so, the reply is held until that time is committed, so that a later primary with a
// slower clock cannot show the data again.
func (c *ReadCall) Expired(at int64) bool {
	if at == 0 || !c.Passed(at) {
		return false
	}
	c.env.Host.SawExpired(at)
	return true
}

// Transferred reports whether another shard has transferred a key to the running transaction. If
// the transaction does not need the key's value, that is replaced by its size as a decimal string.
func (c *ReadCall) Transferred(key []byte) bool { return c.env.Host.Transferred(key) }

// MayReadAllKeys reports whether the user's ACL lets this command read any key. A command must check
// this before it reads keys that its arguments do not name.
func (c *ReadCall) MayReadAllKeys() bool { return c.env.Host.MayReadAllKeys() }

// MayReadKey is like MayReadAllKeys, for one key that the command has found.
func (c *ReadCall) MayReadKey(key string) bool { return c.env.Host.(ExtendedHost).MayReadKey(key) }

// LogDeniedKey records in ACL LOG that MayReadKey has caused the command to fail.
func (c *ReadCall) LogDeniedKey(key string) { c.env.Host.(ExtendedHost).LogDeniedKey(key) }

// KeyRequester returns the function with which a command asks for each key that its arguments do
// not name, or nil if all keys are local. logged says whether the command is in the log.
//
// The function returns false if the key cannot be obtained. If a key must be fetched from another
// shard, it seems to be missing, and the machine discards this run and repeats it with the key.
func (c *ReadCall) KeyRequester(logged bool) func(key []byte) bool {
	return c.env.Host.KeyRequester(logged)
}

// Steps is the remainder of a read that continues after its handler has returned.
type Steps struct {
	// Gather reads a few dozen elements, or one list node, under the shard's lock.
	Gather func(from int) (next int)
	// Keep stores what Gather has read. It runs without the lock, so it may allocate.
	Keep func()
	// Finish writes the reply. It runs without the lock, and must not access the keyspace.
	Finish func()
}

// InSteps continues a long read of e in steps, between which writes can run. begin gets a frozen
// view of the value, and the call that the steps must use. If InSteps returns false, the handler
// must do the work at once.
func (c *ReadCall) InSteps(e *keyspace.Entry, begin func(*ReadCall, *keyspace.Frozen) Steps) bool {
	return c.env.Host.InSteps(e, begin)
}
