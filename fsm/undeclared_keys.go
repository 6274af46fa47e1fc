package fsm

import (
	"bytes"
	"encoding/binary"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file handles scripts that use keys which they have not declared.
//
// Such a key may belong to another shard, or be locked by a cross-shard transaction. The script
// then continues as if the key did not exist, to reveal which other keys it needs. Its changes are
// rolled back (savepoint.go), and its Result lists the keys. The client's node retries with them in
// Op.Also, and their shards lock and transfer them.
//
// The alternative is a trial run of every script on copied values. Every call would then pay for
// the few that use undeclared keys.
//
// A script can also lack the answer to a question: a command such as KEYS or PUBSUB, which one
// shard cannot answer alone. It requests that answer in the same way.
//
// A cross-shard read may run on a scratch machine, which belongs to no shard and holds only copies
// of the keys that were fetched for it (scratch.go). Any other key is unavailable there.

// wantedKeys collects the keys that a script has used but that are not available here.
type wantedKeys struct {
	neededKeys
	calls     int        // The number of commands called since the first unavailable key.
	questions []Question // Queries about all keys; see script_listing.go.
	flushes   bool       // The script calls FLUSHALL, FLUSHDB or SWAPDB; see script_flush.go.
	memory    bool       // A write has exceeded the memory budget of its entry.

	bytes, granted int64 // The memory for the keys, and how much is known to fit; see mayRequest.

	// queriesOnly is set if all keys are available. Only calls of PUBSUB and COMMAND are collected
	// then; see script_queries.go.
	queriesOnly bool
	final       bool // The operation can no longer be rolled back.
}

// These limits stop a script that continues without its keys, because it might never terminate.
const (
	maxWantedCalls = 100_000
	maxWanted      = 100_000
)

func (w *wantedKeys) any() bool {
	return w != nil && (len(w.keys)+len(w.questions) > 0 || w.flushes || w.memory)
}

// AnyKey returns the operations that let an entry's scripts use keys of other shards in cluster
// mode, or nil if that is not allowed. They must come first in the entry. The permission is a
// setting of each node, so the primary logs its own for all replicas to follow.
func (sc *Scripting) AnyKey() []Op {
	if !sc.m.slotted || sc.m.anyKeyHere == nil || !sc.m.anyKeyHere() {
		return nil
	}
	return []Op{{Cmd: writeNamed("#ANYKEY"), Slot: -1, Args: [][]byte{[]byte("#anykey")}}}
}

// anyKey implements #anykey.
func anyKey(c *frame) { c.m.undeclaredKeys = true }

// spread reports whether scripts can request undeclared keys that are in other shards or locked by
// a transaction. writes is true for logged scripts.
func (sc *Scripting) spread(writes bool) bool {
	m := sc.m
	if m.slotted && !sc.anySlot(writes) {
		return false
	}
	return (m.owned != nil && !m.owned.All() || m.KeyLoans.busy())
}

// anySlot reports whether scripts may use keys of any slot in cluster mode. writes is true for logged
// scripts.
func (sc *Scripting) anySlot(writes bool) bool {
	if writes {
		return sc.m.undeclaredKeys
	}
	return sc.m.anyKeyHere != nil && sc.m.anyKeyHere()
}

// lacking returns the collector for keys that the call needs but the shard lacks, or nil if the
// call cannot request keys. writes is true if the call is logged. A read runs on only one replica,
// so it must not cause the rollback of a transaction that writes.
func lacking(c *frame, writes bool) *wantedKeys {
	m := c.m
	switch {
	case c.wanted != nil:
		return c.wanted.forKeys()
	case writes && m.savepoint != nil:
		return m.savepoint.wanted.forKeys()
	case !writes && m.inTx:
		return m.tx.wanted.forKeys()
	case writes || !m.level.Has(rules.ScriptKeys) || m.scratch == nil && !m.Scripting.spread(false):
		return nil
	}
	c.wanted = &wantedKeys{}
	return c.wanted
}

// forKeys returns w if it collects keys, else nil.
func (w *wantedKeys) forKeys() *wantedKeys {
	if w == nil || w.queriesOnly || w.final {
		return nil
	}
	return w
}

// wanted calls lacking for the script's commands.
func (h *scriptHost) wanted() *wantedKeys {
	if h.read.m.scratch != nil { // See scriptHost.beyond.
		return nil
	}
	return lacking(h.read, h.write != nil)
}

// result returns the Result of the frame's command. If the command lacks keys or answers, a request
// for them replaces its reply, which starts at mark.
func (f *frame) result(mark, errors int) Result {
	if !f.wanted.any() {
		return Result{Status: f.status}
	}
	f.Rewind(mark, errors)
	return f.wanted.request(f.Writer)
}

// here reports whether a command may use a key now. It is the check for every key that an operation
// has not declared. The key must either be the shard's and unlocked, or have been transferred with
// its whole value and a lock that permits the access.
func (l *KeyLoans) here(db int, key []byte, writes bool) bool {
	switch m := l.m; {
	case m.scratch != nil:
		return m.scratch.has(db, key)
	case l.step.has(db, key):
		return !l.step.forbids(db, key, writes)
	case !writes && l.step.origin(db) == flushed:
		return true // The transaction has flushed the database, so no other shard has the key.
	case m.committed() && l.writesBack(db, key, writes):
		return true // The command finishes the cross-shard transaction that has locked the key.
	}
	return l.m.serves(int(hashslot.Of(key))) && l.LentTo(db, key, writes) == 0
}

// note collects a command's unavailable keys. It returns script.Abandon if the script has exceeded
// maxWantedCalls or maxWanted.
func (w *wantedKeys) note(m *Machine, cmd *Command, args [][]byte, db int) (refused string) {
	op := Op{Cmd: cmd, Args: args, DB: db}
	op.commandUses(seesValue, func(db int, key []byte, use Use) {
		if !m.KeyLoans.here(db, key, use.Writes) && db >= 0 && db < MostDatabases {
			w.add(db, bytes.Clone(key), Use{Writes: use.Writes})
		}
	})
	if w.any() {
		if w.calls++; w.calls > maxWantedCalls || len(w.keys) > maxWanted {
			return script.Abandon
		}
	}
	return ""
}

// request writes the error reply of an operation that lacks something, and returns the Result that
// tells the client's node how to retry: with more keys, with answers, or, if the script flushes or
// swaps databases, with all keys of all shards locked.
func (w *wantedKeys) request(to *resp.Writer) Result {
	result, wants := Result{Status: NeedsAllShards}, &Wants{w.keys, w.questions}
	if !w.flushes {
		result = wants.result()
	}
	switch {
	case to.Discard:
	case w.flushes:
		to.Error("ERR " + scriptNeedsHold)
	default:
		to.Error(wants.text())
	}
	return result
}

// appendNeededKeys appends the number of keys, and for each key its database, a byte that is 1 if
// the key may change, and its name. If 2 is added to that byte, a time follows, and only the
// samples of a time series from that time on are needed (call.Since).
func appendNeededKeys(dst []byte, keys []NeededKey) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(keys)))
	for i := range keys {
		k := &keys[i]
		dst = wire.AppendBytes(append(binary.AppendUvarint(dst, uint64(k.DB)), bitIf(k.Writes, 1)|bitIf(k.Extents != nil, 2)), k.Key)
		if k.Extents != nil {
			dst = binary.AppendUvarint(dst, k.Extents[0].After.MS)
		}
	}
	return dst
}

// Wants lists what a command or transaction lacked. The operation has changed nothing.
type Wants struct {
	Keys      []NeededKey // In addition to the keys that it names.
	Questions []Question
}

func (w *Wants) result() Result {
	if w.Queries() != nil {
		return Result{NeedsAnswers, w}
	}
	return Result{NeedsKeys, w}
}

func (w *Wants) append(dst []byte) []byte {
	return appendQuestions(appendNeededKeys(dst, w.Keys), w.Questions)
}

func (r *forwardReader) wants() *Wants { return &Wants{r.neededKeys(), r.questions()} }

func (r *forwardReader) neededKeys() (keys []NeededKey) {
	for range r.Count() {
		db, use := int(r.Number()), r.Byte()
		k := NeededKey{DB: db, Writes: use&1 != 0, Key: r.Bytes()}
		if use&2 != 0 {
			k.Extents = call.Since(r.Number())
		}
		if !IsDatabase(k.DB) {
			r.Fail()
		}
		keys = append(keys, k)
	}
	return keys
}
