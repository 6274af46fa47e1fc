package fsm

import (
	"bytes"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file runs DBSIZE, KEYS, RANDOMKEY and SCAN inside a transaction or script (the operation),
// on a server with several shards. The operation runs in one shard, which knows only its own keys.
// The client's node has therefore locked all keys, and sent the command to all shards beforehand.
// Each has returned an Answer: its number of keys, and the names that the command asks for.
//
// The answers predate the operation's own writes. But the shard that runs the operation has every
// key that it has changed since, either as its own or transferred from another shard, and corrects
// the answers accordingly.
//
// A dry run (discover.go) finds out which keys a script uses, by running it on a private machine
// that has only copies of those keys. It uses the same code, so that the script takes the same
// course.
//
// A script gets the answers from #seen (script_listing.go). A command in a transaction is replaced with
//
//	#listed <listings> <command> <argument> ...
//
// That is a read, so a long list of keys stays out of the log.

var listedCommand = &Command{
	Read: onRead(listed), Reach: SeesAll, Level: rules.AllKeysLock, Forwardable: true,
	Spec: command.Spec{Name: "#LISTED", Arity: -3},
}

// RandomNames is the number of random keys with which an Answer to RANDOMKEY begins. Other keys follow,
// in case the operation deletes all of those.
const RandomNames = 32

// Listing has the shards' answers for one database. For SCAN, it has one answer, which is the page.
type Listing struct {
	DB      int
	Answers []Answer
	Cursor  uint64 // The next cursor of SCAN.
}

// Listed returns the operation that replaces op. It needs a listing for op's database, and for each
// one that an earlier SWAPDB may have put in its place.
//
// Each listing is encoded as its database, cursor and number of answers. Each answer follows as its
// slot, number of keys, number of names, and the names with their lengths. Numbers are uvarints.
func Listed(op *Op, listings []Listing) Op {
	var b []byte
	for _, l := range listings {
		b = wire.AppendNumbers(b, uint64(l.DB), l.Cursor, uint64(len(l.Answers)))
		for _, a := range l.Answers {
			b = wire.AppendNumbers(b, uint64(a.Slot), uint64(a.Keys), uint64(len(a.Names)))
			for _, name := range a.Names {
				b = wire.AppendBytes(b, name)
			}
		}
	}
	return Op{Cmd: listedCommand, DB: op.DB, Slot: -1, Args: append([][]byte{[]byte(listedCommand.Name), b}, op.Args...)}
}

// Unlisted is the inverse of Listed. It returns any other operation as it is.
func Unlisted(op Op) Op {
	if op.Cmd == listedCommand {
		op.Cmd, op.Args = lookupCommand(op.Args[2:]), op.Args[2:]
	}
	return op
}

// findListing returns the listing for a database, which is empty if there is none. db is flushed
// for a database that the transaction has emptied, which needs no listing and so counts as found.
func findListing(r wire.Reader, db int) (l Listing, found bool) {
	for len(r.Rest) > 0 {
		l = Listing{DB: int(r.Number()), Cursor: r.Number()}
		for range r.Count() {
			a := Answer{Slot: uint16(r.Number() % hashslot.Count), Keys: int(r.Number())}
			for range r.Count() {
				a.Names = append(a.Names, r.Bytes())
			}
			l.Answers = append(l.Answers, a)
		}
		if l.DB == db {
			return l, true
		}
	}
	return Listing{}, db == flushed
}

// listed implements #listed. After a SWAPDB, it uses the listing of the database in which the keys
// were when the transaction began.
func listed(c *frame) {
	l, found := findListing(wire.Reader{Rest: c.Args[1]}, c.m.KeyLoans.step.origin(c.DB))
	c.Args = c.Args[2:]
	switch cmd := lookupCommand(c.Args); {
	case cmd == nil || !cmd.ArityOK(len(c.Args)):
		c.Error(call.ErrSyntax)
	case !found:
		c.Error(errSwapUnforeseen)
	case cmd.Name == "SCAN":
		c.replyPage(&l)
	default:
		c.replyListing(cmd, l.Answers, false)
	}
}

// listsSize reports whether the operation stands for DBSIZE.
func (o *Op) listsSize() bool { return o.Cmd == listedCommand && call.IsWord(o.Args[2], "DBSIZE") }

// copied reports whether the machine has a copy of another shard's key, or knows that it is
// missing. It is false for a key that is locked, but whose shard runs the commands on it and has
// sent nothing.
func (c *frame) copied(name []byte) bool {
	if d := c.m.Scripting.dryRun; d != nil {
		return d.loaded.find(d.origins.of(c.DB), name) >= 0
	}
	return c.m.KeyLoans.step.has(c.DB, name) && c.m.KeyLoans.step.sent(c.DB, name) != sendsNothing
}

// owns reports whether the machine has all keys of a slot.
func (c *frame) owns(slot uint16) bool { return c.m.Scripting.dryRun == nil && c.m.serves(int(slot)) }

// holds reports whether the machine has the current state of a key.
func (c *frame) holds(name []byte) bool { return c.owns(hashslot.Of(name)) || c.copied(name) }

// replyListing runs a command on all keys. SCAN returns them all at once. Sorting gives all runs of a
// script the same order.
func (c *frame) replyListing(cmd *Command, answers []Answer, sorted bool) {
	others := slices.DeleteFunc(slices.Clone(answers), func(a Answer) bool { return c.owns(a.Slot) })
	o := call.ScanOptions{}
	switch cmd.Name {
	case "DBSIZE":
		c.Int(int64(c.countAll(c.countHere(), others)))
		return
	case "RANDOMKEY":
		c.replyRandom(c.randomName(answers))
		return
	case "KEYS":
		o.Match = c.Args[1]
	case "SCAN":
		var ok bool
		if _, o, ok = c.scanArgs(); !ok {
			return
		}
		c.Array(2)
		c.BulkString("0")
	}
	found := slices.Concat(c.ownKeys(&o, hashslot.Count), c.transferredKeys(&o))
	for _, a := range others {
		found = append(found, slices.DeleteFunc(slices.Clone(a.Names), c.copied)...)
	}
	if sorted {
		slices.SortFunc(found, bytes.Compare)
	}
	c.replyNames(found)
}

func (c *frame) scanArgs() (cursor uint64, o call.ScanOptions, ok bool) {
	if cursor, ok = c.ScanCursor(1); ok {
		o, ok = c.ScanOptions(2, "TYPE")
	}
	return cursor, o, ok
}

func (c *frame) replyNames(names [][]byte) {
	c.Array(len(names))
	for _, name := range names {
		c.Bulk(name)
	}
}

// slotOfCursor returns the slot at which a SCAN continues.
func slotOfCursor(cursor uint64) int { return int(cursor >> 32 % hashslot.Count) }

// replyPage runs SCAN. Only the first page (cursor 0) must include the keys that the transaction
// has created. On a later page, they count as added during the iteration, so SCAN may omit them.
func (c *frame) replyPage(l *Listing) {
	cursor, o, ok := c.scanArgs()
	if !ok {
		return
	}
	var found [][]byte
	if cursor == 0 {
		last := slotOfCursor(l.Cursor - 1) // The cursor 0 wraps around to the last slot.
		beyond := func(name []byte) bool { return int(hashslot.Of(name)) > last }
		found = slices.DeleteFunc(slices.Concat(c.ownKeys(&o, last), c.transferredKeys(&o)), beyond)
	}
	for _, a := range l.Answers {
		for _, name := range a.Names {
			if !c.holds(name) {
				found = append(found, name)
			} else if e := c.Peek(name); cursor != 0 && e != nil && passesScan(&o, name, e) {
				found = append(found, name)
			}
		}
	}
	c.Array(2)
	c.BulkString(strconv.FormatUint(l.Cursor, 10))
	c.replyNames(found)
}

// ownKeys returns the shard's own keys that match, at least up to the given slot.
//
// A script that asks for a listing before the shards have answered is rolled back, and runs again
// with their answers. Nothing has checked that there is memory for a long list in that first run,
// so it gets only a few keys.
func (c *frame) ownKeys(o *call.ScanOptions, last int) (names [][]byte) {
	visit := func(e *keyspace.Entry) {
		if name := []byte(e.Key()); c.Alive(e) != nil && c.m.serves(int(hashslot.Of(name))) && passesScan(o, name, e) {
			names = append(names, name)
		}
	}
	step := 100
	if c.wanted != nil && len(c.wanted.questions) > 0 && c.Rules().Has(rules.AllKeysLock) {
		last = -1
	} else if last >= hashslot.Count-1 {
		step = math.MaxInt
	}
	for cursor := c.Database().Scan(0, step, visit); cursor != 0 && slotOfCursor(cursor) <= last; {
		cursor = c.Database().Scan(cursor, step, visit)
	}
	return names
}

// transferredKeys returns the keys of other shards that are here now, and that match.
func (c *frame) transferredKeys(o *call.ScanOptions) (names [][]byte) {
	for _, k := range c.m.KeyLoans.step.in(c.DB) {
		if e := c.Peek(k.Key); e != nil && passesScan(o, k.Key, e) {
			names = append(names, k.Key)
		}
	}
	return names
}

// in returns the transferred keys of a database. b may be nil.
func (b *runningTx) in(db int) []*transferredKey {
	if b == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(b.order), func(k *transferredKey) bool { return k.DB != db })
}

func passesScan(o *call.ScanOptions, name []byte, e *keyspace.Entry) bool {
	return o.Matches(name) && (o.Type == nil || strings.EqualFold(string(o.Type), e.TypeName()))
}

// countHere returns the number of own and copied keys.
func (c *frame) countHere() int {
	n := c.Database().Len()
	if foreign := c.m.Transfer.foreignKeys(c.DB); foreign > 0 { // That includes the copies.
		n += len(c.transferredKeys(&call.ScanOptions{})) - foreign
	}
	return n
}

// countAll returns the number of keys in all shards, if n of them are here. The answers of the
// other shards include the keys that were copied from them, so those are subtracted, and count only
// as part of n.
func (c *frame) countAll(n int, others []Answer) int {
	if d, b := c.m.Scripting.dryRun, c.m.KeyLoans.step; d != nil {
		n -= d.existed[d.origins.of(c.DB)]
	} else if b != nil {
		n -= b.existed(b.origin(c.DB))
	}
	for _, a := range others {
		n += a.Keys
	}
	return max(n, 0)
}

// existed returns how many transferred keys of a database existed when they were locked.
func (b *runningTx) existed(db int) int {
	if b.counts == nil {
		b.counts = map[int]int{}
		for _, k := range b.order {
			if k.Value != nil {
				b.counts[k.DB]++
			}
		}
	}
	return b.counts[db]
}

// randomName returns one of the names in the answers that still exists, or nil. Each shard is chosen in
// proportion to its number of keys.
func (c *frame) randomName(answers []Answer) (chosen []byte) {
	total := 0
	for _, a := range answers {
		n := len(a.Names)
		if n != a.Keys { // It is a sample.
			n = min(n, RandomNames)
		}
		start := c.Random.IntN(max(n, 1))
		for i := 0; i < len(a.Names) && a.Keys > 0; i++ {
			if name := a.Names[(start+i)%len(a.Names)]; !c.holds(name) || c.Peek(name) != nil {
				if total += a.Keys; c.Random.IntN(total) < a.Keys {
					chosen = name
				}
				break
			}
		}
	}
	return chosen
}

// replyRandom replies to RANDOMKEY. If name is nil, only keys that are here can remain.
func (c *frame) replyRandom(name []byte) {
	if name != nil {
		c.Bulk(name)
		return
	}
	here := slices.Concat(c.ownKeys(&call.ScanOptions{}, hashslot.Count), c.transferredKeys(&call.ScanOptions{}))
	if slices.SortFunc(here, bytes.Compare); len(here) == 0 {
		c.Null()
	} else {
		c.Bulk(here[c.Random.IntN(len(here))])
	}
}
