package call

import (
	"github.com/quorate/quorate/fsm/internal/local"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// This file defines the boundary between command handlers and a shard's Raft state machine ("the
// machine", package fsm). A call is one run of a handler. Handlers cannot import the machine, so it
// gives each call an Env with the data and the time, and a Host for events, blocking and
// propagation. To propagate is to report a write's effects, as commands, to external replicas and
// other regions.

// Env is the state that the machine shares with one call. Handlers do not use it directly.
type Env struct {
	Host   Host
	Data   *keyspace.Keyspace
	Time   int64 // Unix ms. A key has expired if its expiry is not after this time.
	Random Rand
	Access Access

	ShardLevel rules.Level // The highest feature level of any applied entry.
	EntryLevel rules.Level // The feature level of the running entry.

	// KnownSlot is the hash slot of the key that starts at KnownKey, unless that is nil. Routing has
	// usually computed it already.
	KnownKey  *byte
	KnownSlot uint16

	Scripted bool // A script runs the command.
	Unlogged bool // The command runs on one replica only, and nothing stores its reply.

	// The call reports these to the machine.
	NeedsLog     bool // See ReadCall.RequireLog.
	Propagated   bool // The handler has specified its effects, so the command itself is not one.
	Hits, Misses int64
	Work         int64 // See ReadCall.AddWork.

	held int64 // See ReadCall.Hold.
}

// Bind makes c run in env. It is for the machine, not for handlers.
func Bind(c *ReadCall, env *Env) { c.env = env }

// HostOf returns the host of c. It is for the machine, not for handlers.
func HostOf(c *ReadCall) Host { return c.env.Host }

// Host is what one call needs from the machine beyond the keyspace. Each method serves the method of
// ReadCall or WriteCall with the same name, unless it has a comment.
type Host interface {
	Shard() Shard
	Regions() Regions

	// KeepsExpired reports whether expired keys still count, because another server or shard decides
	// when they are deleted.
	KeepsExpired() bool
	// SawExpired notes that the reply depends on an expiry at the given time having passed.
	SawExpired(at int64)
	// Expire deletes a key that has expired, or its expired fields. It returns what is left, or nil.
	Expire(db int, slot uint16, key []byte, e *keyspace.Entry) *keyspace.Entry

	// Changed announces that a key has changed.
	Changed(db int, key []byte, change Change)
	// AddChanges adds n to the number of changes of the running entry, and returns the sum.
	AddChanges(n int) int64
	// Missed raises the keymiss event of a read.
	Missed(key []byte)
	Notify(class byte, event string, db int, key []byte)

	Reserve(bytes int64) bool

	Propagating() bool
	Propagate(args [][]byte)

	// Blocking reports whether the command may block, and whether it has blocked before.
	Blocking() (may, retried bool)
	Block(w Wait)
	InSteps(e *keyspace.Entry, begin func(*ReadCall, *keyspace.Frozen) Steps) bool

	Visible(e *keyspace.Entry) bool
	Transferred(key []byte) bool
	IsCapture(key []byte) bool
	Lagging() bool
	MayReadAllKeys() bool
	AcquireLinked(key []byte) bool
	KeyRequester(logged bool) func(key []byte) bool
}

// ExtendedHost has the methods that were added after Host was released. The machine implements both.
type ExtendedHost interface {
	MayReadKey(key string) bool
	LogDeniedKey(key string)
	Relink(t *keyspace.ObjectType, from, to []byte) bool
	AcquireNewest(key []byte, from int64) (whole, ok bool)
	RepeatAtOwner(key []byte, args [][]byte)
}

// Shard describes the shard on which a command runs.
type Shard struct {
	Databases int  // The number of databases.
	Cluster   bool // Clients see hash slots.
	Partial   bool // Other shards serve some of the slots.
	// Replaying means that another server has already executed the command. It comes from a server
	// that is being followed, from an append-only file, or from another region.
	Replaying bool
	// EarlierHash means that new sketches must not use the hash functions of Redis.
	EarlierHash bool
	Stats       *local.Stats

	// ReplayTime is the time, in Unix ms, while an append-only file is replayed. Otherwise it is zero.
	ReplayTime int64
}

// Regions is a shard's view of replication between regions. It remains valid after the call.
type Regions interface {
	// Configured reports whether the shard has ever been part of a multi-region database.
	Configured() bool
	// ActiveActive reports whether several regions write, and the command is this region's own.
	ActiveActive() bool
	// Number returns the number of this region. Configured must be true.
	Number() int
	// Shares reports whether all regions may write a stream, and the command is this region's own.
	Shares(key []byte) bool
	// WritesAlone reports whether no other region may write a key, or the command is another region's.
	WritesAlone(key []byte) bool
	// ClaimMutations serves WriteCall.RecordsMutations.
	ClaimMutations() bool
	// Record adds an encoded mutation record for a key. writes is the record's Writes.
	Record(db int, key, record []byte, writes bool)
}

// Change says who must learn of a change to a key.
type Change uint8

const (
	// ValueChange aborts transactions that watch the key, wakes blocked clients and invalidates
	// client-side caches.
	ValueChange Change = iota
	// QuietChange does none of these. Redis treats a change to a consumer group in this way.
	QuietChange
	// WakingChange is a QuietChange that wakes blocked clients.
	WakingChange
	// UncountedChange only makes a running slot migration copy the key again.
	UncountedChange
)
