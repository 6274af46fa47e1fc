package fsm

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file lets scripts call KEYS, SCAN, DBSIZE and RANDOMKEY on a server with several shards.
//
// A shard knows only its own keys. The script continues with those, is rolled back (savepoint.go),
// and reports the calls as questions in its Result. The client's node then locks all keys of all
// shards, so that the answers stay valid, and asks each shard. It retries the script in a
// transaction that begins with one internal command for each shard's Answer:
//
//	#seen <database> <word count> <command word> ... <slot> <key count> <name> ...
//
// SCAN returns all keys at once. A cursor would have to span shards, and paging gains nothing
// within an atomic script.
//
// A dry run is a trial of the script on the client's node, which finds the keys that it needs
// (discover.go). It is not replicated, so it asks the shards directly and is not rolled back.

// Question is a command about all keys that a script has called.
type Question struct {
	DB   int
	Args [][]byte
}

// Answer is one shard's response to a Question.
type Answer struct {
	Slot  uint16   // Identifies the shard by a slot that it serves.
	Keys  int      // The number of its keys in the database.
	Names [][]byte // The keys that the command has found. For RANDOMKEY, only a sample.
}

var seenCommand = &Command{Write: onWrite(recordSeen), Binary: true, Level: rules.ScriptKeys, Forwardable: true, Spec: command.Spec{Name: "#SEEN", Arity: -5}}

// answered is a question with the answers of all shards.
type answered struct {
	Question
	shards []Answer
}

// SeenSteps returns the steps that give the answers to a question to the rest of a transaction.
func SeenSteps(q *Question, answers []Answer) (steps []Op) {
	for _, a := range answers {
		step := Op{Cmd: seenCommand, DB: q.DB, Slot: -1, Args: [][]byte{[]byte("#seen"), strconv.AppendInt(nil, int64(q.DB), 10), strconv.AppendInt(nil, int64(len(q.Args)), 10)}}
		step.Args = append(step.Args, q.Args...)
		step.Args = append(step.Args, strconv.AppendUint(nil, uint64(a.Slot), 10), strconv.AppendInt(nil, int64(a.Keys), 10))
		step.Args = append(step.Args, a.Names...)
		steps = append(steps, step)
	}
	return steps
}

// Seen returns a transaction that runs op with the answers to its questions, and the number of
// replies that precede those of op.
func Seen(op Op, questions []Question, answers [][]Answer) (tx Op, first int) {
	var steps []Op
	for i := range questions {
		steps = append(steps, SeenSteps(&questions[i], answers[i])...)
	}
	return Prefixed(op, steps), len(steps)
}

// recordSeen implements #seen. It stores one shard's answer, which scriptHost.ask looks up.
func recordSeen(c *frame) {
	words := 0
	n := func(i int) int {
		if i < len(c.Args) {
			v, _ := keyspace.ParseInt(c.Args[i])
			return int(v)
		}
		return 0
	}
	if words = n(2); words < 1 || words > len(c.Args)-5 {
		c.Error(call.ErrSyntax) // No primary has logged that.
		return
	}
	q := Question{DB: n(1), Args: c.Args[3 : 3+words]}
	a := Answer{Slot: uint16(n(3+words)) % hashslot.Count, Keys: n(4 + words), Names: c.Args[5+words:]}
	sc := &c.m.Scripting
	for i := range sc.m.shardAnswers {
		if sc.m.shardAnswers[i].same(&q) {
			known := &sc.m.shardAnswers[i].shards // A dry run may have repeated the question.
			if !c.m.runs.Has(rules.AllKeysLock) || !slices.ContainsFunc(*known, func(k Answer) bool { return k.Slot == a.Slot }) {
				*known = append(*known, a)
			}
			c.OK()
			return
		}
	}
	sc.m.shardAnswers = append(sc.m.shardAnswers, answered{q, []Answer{a}})
	c.OK()
}

func (q *Question) same(other *Question) bool {
	return q.DB == other.DB && slices.EqualFunc(q.Args, other.Args, bytes.Equal)
}

// ask returns the shards' answers to a command. If there are none yet, it records the question and
// returns nil. ok is false if the answers are missing and cannot be requested.
func (h *scriptHost) ask(args [][]byte) (answers []Answer, ok bool) {
	m := h.read.m
	// The shards answer for the state before the operation. After a SWAPDB, the question is thus
	// about the database in which the keys were then. After a flush, none of those keys remain.
	q, d := Question{DB: m.KeyLoans.step.origin(h.db), Args: args}, m.Scripting.dryRun
	if d != nil {
		q.DB = d.origins.of(h.db)
	}
	if q.DB == flushed {
		return nil, true
	}
	for i := range m.shardAnswers {
		if s := &m.shardAnswers[i]; m.inTx && s.same(&q) {
			return s.shards, true
		}
	}
	if d != nil {
		answers, d.err = d.source.Ask(&q)
		return answers, d.err == nil
	}
	if w := h.wanted(); w != nil && !slices.ContainsFunc(w.questions, func(other Question) bool { return other.same(&q) }) {
		q.Args = slices.Clone(args)
		for i := range q.Args {
			q.Args[i] = bytes.Clone(q.Args[i])
		}
		w.questions = append(w.questions, q)
	}
	return nil, h.wanted() != nil
}

// listingCalls is the number of commands that one command on all keys counts as. A script that lacks
// keys of other shards continues without them, and could loop forever if it lists and deletes keys
// until none are left. It is therefore stopped after maxWantedCalls commands.
const listingCalls = maxWantedCalls / 100

// runAll runs a script's KEYS, SCAN, DBSIZE or RANDOMKEY, by combining this shard's keys with the
// answers of the other shards (listing.go).
func (h *scriptHost) runAll(c *frame) {
	answers, ok := h.ask(c.Args)
	// If current is false, the script must behave as it did below the feature level AllKeysLock.
	current := h.rules().Has(rules.AllKeysLock) || c.m.Scripting.dryRun != nil
	if w := h.wanted(); current && w.any() {
		w.calls += listingCalls
	}
	switch name := h.cmd.Name; {
	case current && !ok:
		c.Error("ERR " + errScriptAllKeys)
	case current && name == "RANDOMKEY":
		key := c.randomName(answers)
		if key == nil && answers != nil { // The script has deleted the whole sample.
			answers, _ = h.ask([][]byte{[]byte("KEYS"), []byte("*")})
			key = c.randomName(answers)
		}
		c.replyRandom(key)
	case current || name != "DBSIZE" && name != "RANDOMKEY":
		c.replyListing(h.cmd, answers, current)
	default: // Earlier feature levels visit every key, and omit the expired ones.
		others := slices.DeleteFunc(slices.Clone(answers), func(a Answer) bool { return c.m.owned.Has(a.Slot) })
		own, lent := c.ownKeys(&call.ScanOptions{}, hashslot.Count), c.transferredKeys(&call.ScanOptions{})
		if total := c.countAll(len(own)+len(lent), others); name == "DBSIZE" {
			c.Int(int64(total))
		} else {
			c.replyRandomKey(own, lent, others, total)
		}
	}
}

// replyRandomKey implements RANDOMKEY below rules.AllKeysLock. It chooses among the shard's own
// keys, those that other shards have transferred for this operation (lent), and one random key from
// each other shard, which is weighted by that shard's number of keys.
func (c *frame) replyRandomKey(own, lent [][]byte, groups []Answer, total int) {
	here := slices.Concat(own, lent)
	at := 0
	if total > 0 {
		at = c.Random.IntN(total)
	}
	for at -= len(here); at >= 0 && len(groups) > 0; groups = groups[1:] {
		if at -= groups[0].Keys; at < 0 && len(groups[0].Names) > 0 && !c.m.KeyLoans.step.has(c.DB, groups[0].Names[0]) {
			c.Bulk(groups[0].Names[0])
			return
		}
	}
	if len(here) == 0 {
		c.Null()
		return
	}
	c.Bulk(here[c.Random.IntN(len(here))])
}

// appendQuestions appends the number of questions, and for each its database, its number of words,
// and the length-prefixed words. All numbers are uvarints.
func appendQuestions(dst []byte, all []Question) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(all)))
	for i := range all {
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(all[i].DB)), uint64(len(all[i].Args)))
		for _, a := range all[i].Args {
			dst = wire.AppendBytes(dst, a)
		}
	}
	return dst
}

func (r *forwardReader) questions() (all []Question) {
	for range r.Count() {
		q := Question{DB: int(r.Number())}
		for range r.Count() {
			q.Args = append(q.Args, r.Bytes())
		}
		if len(q.Args) == 0 || q.DB < 0 || q.DB >= MostDatabases {
			r.Fail()
		}
		all = append(all, q)
	}
	return all
}
