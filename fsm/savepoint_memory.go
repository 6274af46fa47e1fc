package fsm

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// retention estimates the bytes that a savepoint keeps beside the current values. The estimates decide
// whether a logged write runs, so changing them needs a feature level.
type retention struct {
	byKey        map[watchedKey]int64
	written      map[watchedKey]bool
	total        int64
	usedBefore   int64 // Keyspace.Used before the first write.
	shortStrings int64 // Their part of total.
	displaced    int64 // Shared values that are no longer in the keyspace.
}

const (
	savedKeyBytes = 512
	// copiedValueBytes is the size below which a savepoint copies a value, instead of sharing it.
	copiedValueBytes = 16 << 10
	// pageBytes is about what a change at one place copies of a shared value.
	pageBytes = 4 << 10
)

// add records a write with the given needs, and returns the bytes beyond Keyspace.Used while it runs.
// added is the growth of the data since the savepoint.
func (r *retention) add(ks *keyspace.Keyspace, op *Op, needed, rewritten int64) (bytes, added int64) {
	if op.Cmd.RunsScript() || Wraps(op.Cmd) || !op.Cmd.ArityOK(len(op.Args)) {
		return 0, 0 // Nested commands are recorded separately.
	}
	if r.byKey == nil {
		r.byKey, r.written, r.usedBefore = map[watchedKey]int64{}, map[watchedKey]bool{}, ks.Used()
	}
	before, displaced := r.total, r.displaced
	op.commandUses(seesValue, func(db int, key []byte, use Use) {
		if !use.Writes || db < 0 || db >= ks.Databases() {
			return
		}
		k, e := watchedKey{db, string(key)}, ks.DB(db).Find(hashslot.Of(key), key)
		if !r.written[k] && e != nil && e.MemUsage() >= copiedValueBytes && replacesValues(op.Cmd) {
			r.displaced += int64(e.MemUsage())
		}
		if r.written[k] = true; e != nil {
			r.addKey(k, e, unshared(op, e, rewritten))
		}
	})
	// Deleting a short string frees a block of a slab, which the copies cannot use.
	return max(before+needed, r.total) + displaced + min(max(r.usedBefore-ks.Used(), 0), r.shortStrings), max(ks.Used()-r.usedBefore, 0)
}

// replacesValues reports whether a command discards the old values of the keys that it writes.
func replacesValues(c *Command) bool {
	return c.Allocates != nil && c.Extents == nil || c.Name == "DEL" || c.Name == "UNLINK" || c.Name == "COPY" || c.Name == "BITOP"
}

func (r *retention) addKey(k watchedKey, e *keyspace.Entry, copied int64) {
	size := int64(e.MemUsage())
	old, saved := r.byKey[k]
	if !saved {
		r.total, copied = r.total+savedKeyBytes, max(copied, pageBytes)
		if size < copiedValueBytes && e.Kind() != keyspace.KindObject {
			copied = size
		}
		if size < copiedValueBytes && e.Kind() == keyspace.KindString {
			r.shortStrings += size
		}
	}
	r.byKey[k] = max(old, min(old+copied, size))
	r.total += r.byKey[k] - old
}

// unshared estimates how much op copies of a shared value. It is 0 for a write at one of its ends.
func unshared(op *Op, e *keyspace.Entry, rewritten int64) int64 {
	const sketches, pagesPerItem = command.Bloom | command.Cuckoo | command.CMS | command.TopK, 8
	switch cmd := op.Cmd; {
	case cmd.Rewrites != nil:
		return max(rewritten, pageBytes/2)
	case e.Kind() == keyspace.KindString && cmd.Patches:
		return int64(e.MemUsage())
	case e.Kind() == keyspace.KindSet || e.Kind() == keyspace.KindZSet:
		return 0 // A journal records their changes.
	case cmd.Scatter != nil:
		return cmd.Scatter(op.Args) * 2 * pageBytes
	case cmd.ACL&sketches != 0:
		return int64(len(op.Args)-2) * pagesPerItem * pageBytes
	}
	return 0
}
