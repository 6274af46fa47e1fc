package transport

import (
	"slices"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
)

// transactions is the part of a session that holds the state of MULTI and WATCH. The commands are in
// multi.go. The session's goroutine owns it, but others may read its accounts.
type transactions struct {
	transaction // The open one, if any.
	watch       watching
	executing   bool // EXEC is running a connection command.
	ran         int  // The length of the transaction that EXEC is running, or 0.

	queued, watched stateAccount
	limits          *Limits
	databases       int
}

// transaction is what MULTI has collected. Its commands are copies: they
// outlive the input buffer they came in.
type transaction struct {
	open    bool
	spoiled bool // a command was refused: EXEC will abort
	crossed bool // its slots cannot be used together: EXEC will reply CROSSSLOT
	queue   []queuedCommand
	db      int // the selected database after the queued commands
	bytes   int64
	slot    int      // of the latest command with a key, in cluster mode; -1: none yet
	slots   []uint16 // all slots, if there are several
	once    []byte   // the ID given to ONCE, or nil
	fence   [][]byte // the arguments of FENCE before MULTI, or nil

	wrapper, fenceNode *Node // the table entries of the outermost of those two commands, and of FENCE
}

type queuedCommand struct {
	node  *Node
	args  [][]byte
	slot  int
	slots []uint16 // all slots, if there are several

	// For PUBLISH and SPUBLISH; see multi_publish.go.
	published bool
	receivers int64
}

// needsData reports whether any queued command is forbidden while the dataset is loading.
func (t *transaction) needsData() bool {
	return slices.ContainsFunc(t.queue, func(q queuedCommand) bool { return !q.node.Spec.Flags.Has(command.Loading) })
}

// watching holds the keys of WATCH, which all belong to one Group.
type watching struct {
	group   Group
	refused bool // WATCH has failed for lack of memory, so EXEC must not run
	slot    int  // by which the latest WATCH was routed
	keys    fsm.Watch
	names   map[watchedName]struct{} // the session's own copy, because the shard's lock guards keys
}

type watchedName struct {
	db  int
	key string
}

func (t *transactions) init(memory *clientMemory, databases int) {
	t.limits, t.queued.all, t.watched.all, t.databases, t.slot = memory.limits, memory, memory, databases, -1
}

// start opens a transaction in the given database.
func (t *transactions) start(db int) { t.open, t.db = true, db }

// startSpoiled opens a transaction that EXEC will abort. It is used after ONCE id MULTI or FENCE
// key token MULTI has been refused. Otherwise the commands that the client has pipelined behind it
// would run individually, without the protection against retries (ONCE) or a lost lease (FENCE).
func (t *transactions) startSpoiled(db int) { t.open, t.spoiled, t.db = true, true, db }

// add queues a copy of a command. It returns errInputLimit if that would exceed the client's limit.
// If memory is lacking, it drops the queue and returns errInputMemory.
func (t *transactions) add(node *Node, args [][]byte, at *slotLocation) error {
	if t.spoiled {
		return nil // It will never run. Redis also replies QUEUED and discards it.
	}
	size := sizeOf(args)
	bytes := size + int64(argumentBytes*len(args)+56)
	if t.bytes+bytes > t.limits.QueryBuffer.Load() {
		return errInputLimit
	}
	if t.bytes+bytes > headroom.TransactionLimit() || !t.queued.fits(bytes) {
		t.queue, t.bytes, t.spoiled = nil, 0, true
		t.queued.clear()
		return errInputMemory
	}
	t.bytes += bytes
	t.queued.add(bytes)
	copied, text := make([][]byte, len(args)), make([]byte, 0, size)
	for i, a := range args {
		text = append(text, a...)
		copied[i] = slices.Clip(text[len(text)-len(a):])
	}
	t.queue = append(t.queue, queuedCommand{node: node, args: copied, slot: at.slot, slots: at.slots})
	t.db = t.dbAfter(&t.queue[len(t.queue)-1], t.db)
	return nil
}

// useSlots records the slots of a command in cluster mode. mayCross reports whether a transaction may
// use several.
func (t *transactions) useSlots(at *slotLocation, mayCross func() bool) {
	if at.slot < 0 {
		return
	}
	if !t.spoiled && !t.crossed && (at.slots != nil || t.slot >= 0 && t.slot != at.slot) {
		t.cross(at)
		t.crossed = !mayCross()
	}
	t.slot = at.slot
}

// dbAfter returns the selected database after a queued connection command.
func (t *transactions) dbAfter(q *queuedCommand, db int) int {
	if q.node.Spec.Name == "SELECT" {
		if n, ok := parseLength(q.args[1]); ok && n >= 0 && n < int64(t.databases) {
			return int(n)
		}
	}
	return db
}

// detach ends the open transaction, and returns it. The keys stay watched.
func (t *transactions) detach() transaction {
	tx := t.transaction
	t.queued.clear()
	t.transaction = transaction{slot: -1}
	return tx
}

// discard ends the transaction and the watch. No batch that uses the watch may be running.
func (t *transactions) discard() {
	t.clearWatch()
	t.detach()
}

// addWatch watches keys of g. It records them even if that fails, because some may be watched by
// then.
func (t *transactions) addWatch(g Group, db int, keys [][]byte) error {
	w := &t.watch
	if w.group = g; !t.watched.fits(namesCost(keys...)) {
		w.refused = true
		return errInputMemory
	}
	if w.names == nil {
		w.names = map[watchedName]struct{}{}
	}
	var added int64
	for _, key := range keys {
		before := len(w.names)
		if w.names[watchedName{db, string(key)}] = struct{}{}; len(w.names) > before {
			added += namesCost(key)
		}
	}
	t.watched.add(added)
	return g.Watch(&w.keys, db, keys)
}

// clearWatch stops watching all keys. No batch that uses the watch may be running.
func (t *transactions) clearWatch() {
	if w := &t.watch; w.group != nil {
		w.group.Unwatch(&w.keys)
		*w = watching{}
		t.watched.clear()
	}
	t.watch.refused = false
}
