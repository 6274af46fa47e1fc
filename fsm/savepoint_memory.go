package fsm

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file estimates the memory cost of being able to roll back a script or transaction. A
// savepoint keeps the old state of each key that is written: it copies small values, and shares
// large ones with the keyspace until parts of them change. A write to a shared list, for example,
// then costs a copy of each part that it touches (a "page"). For a long string, the savepoint keeps
// the overwritten bytes (a "patch").
//
// Keyspace.Used does not count that memory. Under a memory limit, the estimate is updated before
// each write and compared with the free memory that the primary has logged, so that all replicas
// refuse the same operations (allocation_allowance.go).

// retention estimates the bytes that a savepoint keeps beside the current values. The estimates decide
// whether a logged write runs, so changing them needs a feature level.
type retention struct {
	byKey        map[watchedKey]int64 // The bytes copied from each key's value.
	total        int64                // Their sum, plus savedKeyBytes for each key.
	usedBefore   int64                // Keyspace.Used before the first write.
	shortStrings int64                // The part of total that is copies of short strings.

	shared    map[watchedKey]int64 // The bytes of large saved values that are still under each key.
	displaced int64                // Those that are no longer in the keyspace.
	moved     bool                 // A value has changed its key, so a patch of it may need a copy.

	// These describe the previous write.
	lastKeys  []watchedKey
	lastMoved bool  // It was a rename or MOVE.
	expected  int64 // Keyspace.Used after it, if it has removed nothing.
}

const (
	savedKeyBytes = 512
	// copiedValueBytes is the size below which a savepoint copies a value, instead of sharing it.
	copiedValueBytes = 16 << 10
	// pageBytes is about what a change at one place copies of a shared value.
	pageBytes = 4 << 10
	// patchBytes is the overhead of recording a change to a long string, for each argument.
	patchBytes = 48
)

// add records a write that is about to run. The write allocates needed bytes. These include
// rewritten bytes, which it needs temporarily for a new version of a value (Command.Rewrites). add
// returns the bytes beyond Keyspace.Used that are in use while it runs, and the growth of the data
// since the savepoint.
func (r *retention) add(ks *keyspace.Keyspace, op *Op, needed, rewritten int64) (bytes, added int64) {
	if op.Cmd.RunsScript() || Wraps(op.Cmd) || !op.Cmd.ArityOK(len(op.Args)) {
		return 0, 0 // Nested commands are recorded separately.
	}
	if r.byKey == nil {
		r.byKey, r.shared, r.usedBefore = map[watchedKey]int64{}, map[watchedKey]int64{}, ks.Used()
	}
	r.settle(ks.Used())
	r.expected, r.lastMoved = ks.Used(), isRename(op.Cmd, nil) || op.Cmd.Name == "MOVE"
	// Commands with Patches (such as SETRANGE), Rewrites or Extents (such as LMOVE) edit an
	// existing value. For all others, needed counts as the size of a new one.
	if !op.Cmd.Patches && op.Cmd.Rewrites == nil && op.Cmd.Extents == nil {
		r.expected += needed
	}
	before := r.total
	op.commandUses(seesValue, func(db int, key []byte, use Use) {
		if !use.Writes || db < 0 || db >= ks.Databases() {
			return
		}
		k, e := watchedKey{db, string(key)}, ks.DB(db).Find(hashslot.Of(key), key)
		if _, known := r.shared[k]; !known {
			if r.shared[k] = 0; e != nil && e.MemUsage() >= copiedValueBytes {
				r.shared[k] = int64(e.MemUsage())
			}
		}
		if r.lastKeys = append(r.lastKeys, k); e != nil {
			r.addKey(k, e, r.unshared(op, e, rewritten))
		}
	})
	// The last term of the first result takes back the memory that deleted short strings seem to
	// have freed. Each frees a block of a slab, which the copies cannot use.
	return max(before+needed, r.total) + r.displaced + min(max(r.usedBefore-ks.Used(), 0), r.shortStrings), max(ks.Used()-r.usedBefore, 0)
}

// settle charges the previous write for what it has removed from shared values. The keyspace no
// longer counts those bytes, but the savepoint keeps them. Their number is inferred from how far
// used, the current Keyspace.Used, falls short of what was expected. After a rename or MOVE, the
// shared bytes follow the value to its new key.
func (r *retention) settle(used int64) {
	lost, keys := max(r.expected-used, 0), r.lastKeys
	for _, k := range slices.Backward(keys) { // The destination of RENAME comes first.
		n := min(lost, r.shared[k])
		r.shared[k], r.displaced, lost = r.shared[k]-n, r.displaced+n, lost-n
	}
	if r.lastKeys = keys[:0]; r.lastMoved && len(keys) == 2 && keys[0] != keys[1] {
		r.shared[keys[0]], r.shared[keys[1]] = 0, r.shared[keys[0]]+r.shared[keys[1]]
		r.moved = true
	}
}

// addKey charges a write that copies that many bytes of the value e. The first write to a key also
// pays for saving it. A value is charged at most its size, except for a long string whose
// overwritten bytes add up to almost its size: the savepoint then holds both the overwritten bytes
// and a full copy.
func (r *retention) addKey(k watchedKey, e *keyspace.Entry, copied int64) {
	size := int64(e.MemUsage())
	old, saved := r.byKey[k]
	if !saved {
		if r.total += savedKeyBytes; e.Kind() != keyspace.KindString { // A string has no pages.
			copied = max(copied, pageBytes)
		}
		if size < copiedValueBytes && e.Kind() != keyspace.KindObject {
			copied = size
		}
		if size < copiedValueBytes && e.Kind() == keyspace.KindString {
			r.shortStrings += size
		}
	}
	if size >= copiedValueBytes && e.Kind() == keyspace.KindString && !r.moved && old+copied > size*7/8 {
		size, copied = 2*size, 2*size
	}
	r.byKey[k] = max(old, min(old+copied, size))
	r.total += r.byKey[k] - old
}

// unshared estimates how much op copies of a shared value. It is 0 for the commands that no case
// below covers, such as a write at one end of a list. addKey still charges a page for the first
// write to a collection.
func (r *retention) unshared(op *Op, e *keyspace.Entry, rewritten int64) int64 {
	const sketches, pagesPerItem = command.Bloom | command.Cuckoo | command.CMS | command.TopK, 8
	switch cmd := op.Cmd; {
	case cmd.Rewrites != nil:
		return max(rewritten, pageBytes/2)
	case e.Kind() == keyspace.KindString && cmd.Patches && r.moved:
		return int64(e.MemUsage())
	case cmd.Name == "APPEND":
		return int64(len(op.Args) * patchBytes)
	case cmd.Ranges != nil: // The savepoint keeps the overwritten bytes.
		return int64(len(op.Args)*patchBytes + len(op.Args[len(op.Args)-1]))
	case e.Kind() == keyspace.KindSet || e.Kind() == keyspace.KindZSet:
		return 0 // A journal records their changes, in about the memory that a removal frees.
	case cmd.Scatter != nil: // It returns the number of places that the command may change.
		return cmd.Scatter(op.Args) * 2 * pageBytes
	case cmd.ACL&sketches != 0:
		return int64(len(op.Args)-2) * pagesPerItem * pageBytes
	}
	return 0
}
