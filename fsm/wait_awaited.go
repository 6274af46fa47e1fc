package fsm

import (
	"container/list"
	"slices"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/rules"
)

// If a script pushes to a key on which a client is blocked, as in BLPOP, that client must be served
// before the next command runs. All replicas must then stop applying the log entry at the same
// operation, and the primary proposes the rest again.
//
// Only the primary knows which clients are blocked, and only a script's run shows which keys it
// changes. The primary therefore logs the keys on which clients are blocked:
//
//	#awaited <hash> ...    the entry ends after the first operation that changes one of these keys
//
// Several lines add up. A hash collision only ends an entry early. store/blocked_scripts.go explains
// the design, and lending_pipeline.go uses the same line within a cross-shard transaction.

var awaitedCommand = &Command{Write: onWrite(noteAwaited), Level: rules.ScriptBatches, Spec: command.Spec{Name: "#AWAITED", Arity: -2}}

// KeyHash identifies a key of a database in an #awaited line.
type KeyHash uint32

// hashKey is part of the log format and must not change.
func hashKey(db int, key []byte) KeyHash { return KeyHash(xxhash.Sum64(key)) + KeyHash(db) }

// Awaited returns the operations that put hashes into an entry.
func Awaited(hashes []KeyHash) (ops []Op) {
	perLine := knob.AnnotationItems.Of(100) // The length of an annotation is limited.
	for line := range slices.Chunk(hashes, perLine) {
		op := Op{Cmd: awaitedCommand, Slot: -1, Args: [][]byte{[]byte("#awaited")}}
		for _, h := range line {
			op.Args = append(op.Args, strconv.AppendUint(nil, uint64(h), 16))
		}
		ops = append(ops, op)
	}
	return ops
}

// noteAwaited implements #awaited.
func noteAwaited(c *frame) { c.m.awaited.add(parseHashes(c.Args[1:])) }

func parseHashes(args [][]byte) (hashes []KeyHash) {
	for _, a := range args {
		if h, err := strconv.ParseUint(string(a), 16, 32); err == nil {
			hashes = append(hashes, KeyHash(h))
		}
	}
	return hashes
}

// awaitedKeys detects changes to the keys of #awaited lines. The zero value has no keys.
type awaitedKeys struct {
	hashes  map[KeyHash]bool
	changed bool
}

func (a *awaitedKeys) add(hashes []KeyHash) {
	for _, h := range hashes {
		if a.hashes == nil {
			a.hashes = make(map[KeyHash]bool, len(hashes))
		}
		a.hashes[h] = true
	}
}

func (a *awaitedKeys) touch(db int, key []byte) {
	if a.hashes != nil && a.hashes[hashKey(db, key)] {
		a.changed = true
	}
}

// touch records a change to a key that may unblock a client.
func (wt *WaitingClients) touch(db int, key []byte) {
	wt.waiters.touch(db, key)
	wt.m.awaited.touch(db, key)
	// A running cross-shard transaction has its own awaited keys, which stop its later scripts.
	if b := wt.m.KeyLoans.step; b != nil {
		b.pipeline.awaited.touch(db, key)
	}
}

// touchDB records that db replaces the content of database n.
func (wt *WaitingClients) touchDB(n int, db *keyspace.DB) {
	wt.waiters.touchDB(n, db)
	wt.m.awaited.changed = wt.m.awaited.hashes != nil
}

// interrupted reports whether the entry's remaining operations must not run, because an awaited key
// has changed. There is one exception. After a script that must be retried, the rest of its batch
// is skipped (ordered.go). interrupted is false meanwhile, so that the skipped operations still get
// their replies.
func (e *entryState) interrupted() bool { return e.awaited.changed && !e.ordering.stopped }

// AppendKeyHashes appends the hashes of the keys that the operation names.
func (o *Op) AppendKeyHashes(dst []KeyHash) []KeyHash {
	o.Uses(func(db int, key []byte, _ Use) { dst = append(dst, hashKey(db, key)) })
	return dst
}

// Awaited returns the keys of the clients that blocked before the entry at index before was
// applied. A pipeline of cross-shard scripts passes the index of its first entry, because a client
// that blocked later is concurrent with it and need not stop it. Awaited returns false if clients
// are blocked on more than limit keys.
func (s *Waiters) Awaited(before uint64, limit int) (hashes []KeyHash, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.keys) > limit {
		return nil, false
	}
	for k, queue := range s.keys {
		if blockedBefore(queue, before) && !allClaimed(queue, k) {
			hashes = append(hashes, hashKey(k.db, []byte(k.key)))
		}
	}
	return hashes, true
}

// AwaitedAmong is like Awaited, but considers only the given keys.
func (s *Waiters) AwaitedAmong(keys []NeededKey, before uint64) (hashes []KeyHash) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range keys {
		if queue := s.keys[watchedKey{k.DB, string(k.Key)}]; queue != nil && blockedBefore(queue, before) {
			hashes = append(hashes, hashKey(k.DB, k.Key))
		}
	}
	return hashes
}

func blockedBefore(queue *list.List, index uint64) bool {
	for el := queue.Front(); el != nil; el = el.Next() {
		if el.Value.(*Waiter).after < index {
			return true
		}
	}
	return false
}

// allClaimed reports whether each waiter for k gets an element earlier in the entry that is being
// built.
func allClaimed(queue *list.List, k watchedKey) bool {
	for el := queue.Front(); el != nil; el = el.Next() {
		if w := el.Value.(*Waiter); w.state != stateServing || w.on != k || !w.wait.One {
			return false
		}
	}
	return true
}
