package fsm

import (
	"slices"

	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file makes FLUSHDB, SWAPDB and similar commands atomic across shards. In a cross-shard
// transaction, the participants lock their keys and transfer them to a coordinating shard, which
// runs the commands and sends each participant a write-back with its changes.
//
// An operation that changes all shards, such as a transaction with FLUSHDB, is an ordinary
// cross-shard transaction. In each participant, it also locks one hidden key that stands for all
// keys. Unlike the lock that primaries hold in memory (store/all_keys_lock.go), this one is logged.
// Every path that checks key locks respects it.
//
// The coordinating shard runs the whole operation on its own keys and on the transferred ones. Each
// write-back repeats the commands for all shards, and then stores the transferred keys.
//
// Such commands cannot be undone. From the first of them on, a script can therefore request no more
// keys, and its sender must have found them in a dry run (discover.go).

const allKeysName = "all"

// AllKeys returns the key that stands for all keys of the shard with the given slot. Put one for each
// shard into Op.Also. It requires rules.AllKeysLock.
func AllKeys(slot uint16) NeededKey {
	return NeededKey{DB: keyspace.Aside, Key: metadataKey(nil, slot, allKeysName), Writes: true}
}

func isAllKeys(db int, key []byte) bool {
	name, own := metadataName(&HeldKey{DB: db, Key: key})
	return own && name == allKeysName
}

// LocksAllKeys reports whether Op.Also has the result of AllKeys.
func (o *Op) LocksAllKeys() bool {
	return slices.ContainsFunc(o.Also, func(k NeededKey) bool { return isAllKeys(k.DB, k.Key) })
}

// AllLocked returns the number of the lock on all keys, or 0.
func (l *KeyLoans) AllLocked() uint64 {
	if l.all == nil {
		return 0
	}
	return l.all.number
}

// ChangesAllShards reports whether a command changes whole databases, the functions or the script cache.
func ChangesAllShards(c *Command) bool {
	return c == switchCommand || irreversible(c) && (c.Reach == ChangesAll || c.Group == "scripting")
}

// everywhere reports whether the running transaction has locked all keys. b may be nil.
func (b *runningTx) everywhere() bool { return b != nil && b.allKeys }

// origins tracks the flushes and swaps of an operation. What other shards reported about a
// database, such as its keys or its memory, dates from before the operation. After SWAPDB, that
// applies to the other database, and after a flush to none. The zero value means that there were no
// such commands.
type origins struct {
	moved   map[int]int
	emptied bool // By FLUSHALL.
}

// flushed is the origin of a database that has been emptied.
const flushed = -1

// of returns which database's initial keys are now in db.
func (o *origins) of(db int) int {
	if from, moved := o.moved[db]; o.emptied && db != keyspace.Aside {
		return flushed
	} else if moved {
		return from
	}
	return db
}

// apply records a command, unless its arguments are invalid.
func (o *origins) apply(cmd *Command, args [][]byte, db, databases int) {
	if cmd.Reach != ChangesAll {
		return
	}
	if o.moved == nil {
		o.moved = map[int]int{}
	}
	switch pair := SwappedBy(cmd, args, databases); {
	case pair != nil:
		o.moved[pair[0]], o.moved[pair[1]] = o.of(pair[1]), o.of(pair[0])
	case !validFlush(args):
	case cmd.Name == "FLUSHDB":
		o.moved[db] = flushed
	case cmd.Name == "FLUSHALL":
		o.emptied = true
	}
}

// origin is origins.of for the running transaction. b may be nil.
func (b *runningTx) origin(db int) int {
	if b == nil {
		return db
	}
	return b.origins.of(db)
}

// SwappedBy returns the two databases that a command exchanges, or nil. A transaction that needs a key
// in one of them must lock it in both, because the transferred keys are exchanged too.
func SwappedBy(cmd *Command, args [][]byte, databases int) []int {
	if cmd != nil && cmd.Name == "SWAPDB" && len(args) == 3 {
		if a, b, problem := SwapArgs(args, databases); problem == "" && a != b {
			return []int{a, b}
		}
	}
	return nil
}

const errSwapUnforeseen = "ERR SWAPDB on several shards needs a script that uses the same keys and databases in each run"

// runEverywhere runs a command that changes all shards, on the coordinating shard. If it succeeds,
// it is added to the write-back of each participant (b.loans has one element for each). SWAPDB is
// refused if a participant has leases (refusals.swap) that no earlier FLUSHALL has removed.
func (l *KeyLoans) runEverywhere(c *frame, cmd *Command) {
	m, b := l.m, l.step
	pair := SwappedBy(cmd, c.Args, m.Databases.number())
	swapped, complete := b.swappedKeys(m.ks, pair)
	switch {
	case pair != nil && b.refusals.swap && !b.origins.emptied && !m.slotted:
		c.Error(ErrSwapRefused)
		return
	case !complete:
		c.Error(errSwapUnforeseen)
		return
	}
	failed, heard := false, c.Heard
	if c.Heard = func(string) { failed = true }; m.feed == nil {
		cmd.Write(&c.WriteCall)
	} else {
		runFed(c, cmd)
	}
	if c.Heard = heard; failed {
		return
	}
	for _, k := range swapped {
		k.changed = true
	}
	b.origins.apply(cmd, c.Args, c.DB, m.Databases.number())
	for i := range b.loans {
		b.repeat(i, c.DB, c.Args)
	}
}

// swappedKeys returns the transferred keys that a swap changes. complete is false if one of them is
// locked in only one of the databases.
func (b *runningTx) swappedKeys(ks *keyspace.Keyspace, pair []int) (keys []*transferredKey, complete bool) {
	for _, k := range b.order {
		if i := slices.Index(pair, k.DB); i >= 0 {
			twin := b.keys[watchedKey{pair[1-i], string(k.Key)}]
			if twin == nil {
				return nil, false
			}
			if k.changed || ks.DB(k.DB).Find(hashslot.Of(k.Key), k.Key) != nil {
				keys = append(keys, k, twin)
			}
		}
	}
	return keys, true
}

// usedName names a note (noteFor): metadata that a participant sends along with its keys. This one
// tells the coordinating shard how much memory a flush will free in the participant; see
// flushTransferred. For each non-empty database, it has the index and the memory in bytes, as
// uvarints.
const usedName = "used"

func (l *KeyLoans) appendUsed(dst []byte) []byte {
	for db := range l.m.ks.Databases() {
		if used := l.m.ks.DB(db).Used(); used > 0 {
			dst = wire.AppendNumbers(dst, uint64(db), uint64(used))
		}
	}
	return dst
}

// usedElsewhere returns the memory of a database in all participants.
func (b *runningTx) usedElsewhere(db int) (bytes int64) {
	for i := range b.loans {
		for _, text := range notesIn(b.loans[i].Keys, usedName) {
			for r := (wire.Reader{Rest: text}); len(r.Rest) > 0; {
				if n, used := r.Number(), r.Number(); int(n) == db {
					bytes += int64(used)
				}
			}
		}
	}
	return bytes
}

// flushTransferred calls flush, and applies it to the transferred keys of db as their own shards would.
func (l *KeyLoans) flushTransferred(db int, flush func()) {
	b, ks := l.step, l.m.ks
	if !b.everywhere() {
		flush()
		return
	}
	if l.m.ceiling > 0 {
		// The ceiling limits the memory that later commands may reserve. Raise it by what the
		// participants are about to free.
		l.m.ceiling += b.usedElsewhere(b.origin(db))
	}
	// The streams of change captures survive a flush, so they are saved and put back.
	var streams []*transferredKey
	for _, k := range b.order {
		slot := hashslot.Of(k.Key)
		if e := ks.DB(db).Find(slot, k.Key); k.DB == db && e != nil {
			if k.stream != nil {
				k.value, streams = e.Clone(), append(streams, k)
			}
			ks.Delete(db, slot, k.Key) // flush spares the slots that are migrating here.
		}
	}
	ks.Settle()
	flush()
	for _, k := range streams {
		l.place(db, hashslot.Of(k.Key), k.Key, k.value, 0)
	}
	// In an active-active database, changes to transferred keys return with the write-back, as
	// records for the other regions. The participants flush first, so drop the records that precede
	// the flush. They would arrive out of order.
	e := &l.m.region.effects
	e.all = slices.DeleteFunc(e.all, func(one slotEffect) (gone bool) {
		if one.borrowed {
			converge.EachDeed(e.text[one.from:one.to], func(in int, _ []byte, _ converge.Deed) { gone = in == db })
		}
		return gone
	})
}
