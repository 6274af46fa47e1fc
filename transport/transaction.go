package transport

import (
	"slices"
	"sync/atomic"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
)

// transactions is the part of a session that holds the state of MULTI and WATCH. The commands are in
// multi.go. The session's goroutine owns it, but others may read size.
type transactions struct {
	transaction // The open one, if any.
	watch       watching
	executing   bool // EXEC is running a connection command.
	ran         int  // The length of the transaction that EXEC is running, or 0.

	size      atomic.Int64  // A copy of bytes.
	total     *atomic.Int64 // The input of all clients, which includes queued commands.
	limits    *Limits
	databases int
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
	group Group
	slot  int // by which the latest WATCH was routed
	keys  fsm.Watch
	names map[watchedName]struct{} // the session's own copy, because the shard's lock guards keys
}

type watchedName struct {
	db  int
	key string
}

func (t *transactions) init(limits *Limits, total *atomic.Int64, databases int) {
	t.limits, t.total, t.databases, t.slot = limits, total, databases, -1
}

// start opens a transaction in the given database.
func (t *transactions) start(db int) { t.open, t.db = true, db }

// startSpoiled opens a transaction that EXEC will abort. It is used after ONCE id MULTI or FENCE
// key token MULTI has been refused. Otherwise the commands that the client has pipelined behind it
// would run individually, without the protection against retries (ONCE) or a lost lease (FENCE).
func (t *transactions) startSpoiled(db int) { t.open, t.spoiled, t.db = true, true, db }

// add queues a copy of a command. It returns false if that would exceed a limit on input.
func (t *transactions) add(node *Node, args [][]byte, at *slotLocation) bool {
	if t.spoiled {
		return true // It will never run. Redis also replies QUEUED and discards it.
	}
	size := sizeOf(args)
	cost := size + int64(24*len(args)+56)
	t.bytes += cost
	t.size.Store(t.bytes)
	total, limit := t.total.Add(cost), t.limits.TotalInput.Load()
	if t.bytes > t.limits.QueryBuffer.Load() || limit > 0 && total > limit {
		return false
	}
	copied, text := make([][]byte, len(args)), make([]byte, 0, size)
	for i, a := range args {
		text = append(text, a...)
		copied[i] = slices.Clip(text[len(text)-len(a):])
	}
	t.queue = append(t.queue, queuedCommand{node: node, args: copied, slot: at.slot, slots: at.slots})
	t.db = t.dbAfter(&t.queue[len(t.queue)-1], t.db)
	return true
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
	t.total.Add(-tx.bytes)
	t.size.Store(0)
	t.transaction = transaction{slot: -1}
	return tx
}

// discard ends the transaction and the watch. No batch that uses the watch may be running.
func (t *transactions) discard() {
	t.watch.clear()
	t.detach()
}

// add watches keys of g. It records them even if that fails, because some may be watched by then.
func (w *watching) add(g Group, db int, keys [][]byte) error {
	if w.group = g; w.names == nil {
		w.names = map[watchedName]struct{}{}
	}
	for _, key := range keys {
		w.names[watchedName{db, string(key)}] = struct{}{}
	}
	return g.Watch(&w.keys, db, keys)
}

// clear stops watching all keys. No batch that uses the watch may be running.
func (w *watching) clear() {
	if w.group != nil {
		w.group.Unwatch(&w.keys)
		*w = watching{}
	}
}
