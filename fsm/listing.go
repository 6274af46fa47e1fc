package fsm

import (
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

// This file answers DBSIZE, KEYS, RANDOMKEY and SCAN inside a transaction or script, on a server with
// several shards. The sender has asked all shards beforehand, under the lock on all keys. Whatever the
// operation has changed since is on the shard that runs it, which corrects the answers accordingly.
//
// A script gets the answers from #seen (script_all.go). A command in a transaction is replaced with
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

// Listed returns the operation that replaces op. It needs a listing for each database whose keys may be
// in that of op by then.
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

// findListing returns the listing for a database, which is empty if there is none.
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
		c.replyListing(cmd, l.Answers)
	}
}

// holds reports whether the shard has the current state of a key.
func (c *frame) holds(name []byte) bool {
	return c.m.serves(int(hashslot.Of(name))) || c.m.KeyLoans.step.has(c.DB, name)
}

// replyListing runs a command on all keys. SCAN returns them all at once.
func (c *frame) replyListing(cmd *Command, answers []Answer) {
	others := slices.DeleteFunc(slices.Clone(answers), func(a Answer) bool { return c.m.serves(int(a.Slot)) })
	o := call.ScanOptions{}
	switch cmd.Name {
	case "DBSIZE":
		c.Int(int64(c.countAll(c.countOwn(), others)))
		return
	case "RANDOMKEY":
		c.replyRandom(answers)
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
		found = append(found, slices.DeleteFunc(slices.Clone(a.Names), c.Transferred)...)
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

// replyPage runs SCAN. Only the first page must include the keys that the transaction has created. For
// the others, those were added during the iteration.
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
func (c *frame) ownKeys(o *call.ScanOptions, last int) (names [][]byte) {
	visit := func(e *keyspace.Entry) {
		if name := []byte(e.Key()); c.Alive(e) != nil && c.m.serves(int(hashslot.Of(name))) && passesScan(o, name, e) {
			names = append(names, name)
		}
	}
	step := 100
	if last >= hashslot.Count-1 {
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
func (b *borrowing) in(db int) []*borrowedKey {
	if b == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(b.order), func(k *borrowedKey) bool { return k.DB != db })
}

func passesScan(o *call.ScanOptions, name []byte, e *keyspace.Entry) bool {
	return o.Matches(name) && (o.Type == nil || strings.EqualFold(string(o.Type), e.TypeName()))
}

func (c *frame) countOwn() (n int) {
	for slot := range uint16(hashslot.Count) {
		if c.m.serves(int(slot)) {
			n += c.Database().Slot(slot).Len()
		}
	}
	return n
}

// countAll returns the number of keys in all shards.
func (c *frame) countAll(own int, others []Answer) int {
	b, n := c.m.KeyLoans.step, own+len(c.transferredKeys(&call.ScanOptions{}))
	for _, k := range b.in(b.origin(c.DB)) {
		if k.Value != nil {
			n--
		}
	}
	for _, a := range others {
		n += a.Keys
	}
	return max(n, 0)
}

// replyRandom runs RANDOMKEY. Each shard is chosen in proportion to its number of keys.
func (c *frame) replyRandom(answers []Answer) {
	exists := func(name []byte) bool { return !c.holds(name) || c.Peek(name) != nil }
	var chosen []byte
	total := 0
	for _, a := range answers {
		start := c.Random.IntN(max(min(len(a.Names), RandomNames), 1))
		names := slices.Concat(a.Names[start:], a.Names[:start])
		if i := slices.IndexFunc(names, exists); i >= 0 && a.Keys > 0 {
			if total += a.Keys; c.Random.IntN(total) < a.Keys {
				chosen = names[i]
			}
		}
	}
	if total > 0 {
		c.Bulk(chosen)
	} else if here := slices.Concat(c.ownKeys(&call.ScanOptions{}, hashslot.Count), c.transferredKeys(&call.ScanOptions{})); len(here) > 0 {
		c.Bulk(here[c.Random.IntN(len(here))])
	} else {
		c.Null()
	}
}
