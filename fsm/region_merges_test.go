package fsm

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// writers are one group of each of several regions that all write, each with two replicas.
type writers struct {
	t     *testing.T
	all   []*pair
	after map[[2]int]uint64 // up to which index the second has the pieces of the first
	slots pieces.Slots      // that were written
	whole int               // how often one has come whole
}

// newWriters returns some that have what commands make of nothing, from before they all wrote.
func newWriters(t *testing.T, n int, before ...Op) *writers {
	return newWritersAt(t, slices.Repeat([]rules.Level{rules.Newest}, n), before...)
}

// newWritersAt is newWriters for regions that each have their own feature level.
func newWritersAt(t *testing.T, levels []rules.Level, before ...Op) *writers {
	w, n := &writers{t: t, after: map[[2]int]uint64{}}, len(levels)
	for i := range n {
		p := newPair(t, Options{})
		p.level = slices.Min(levels) // all must begin with the same data
		p.apply(0, Limit("proto-max-bulk-len", 16<<20), Stand(Standing{}))
		p.apply(0, append(before, Limit("proto-max-bulk-len", 1<<16))...)
		p.level = levels[i]
		p.apply(0, Stand(Standing{Epoch: 1, Since: 1, View: 7, Life: stamp.LifeOf(i, 1), Base: stamp.First(lifeEU), Writes: true, Homes: &Homes{Steward: true}}))
		w.all = append(w.all, p)
		for to := range n {
			w.after[[2]int{i, to}] = p.index
		}
	}
	return w
}

// send brings a region the pieces of another one, and copies where these aren't taken. It reports whether there were any.
func (w *writers) send(from, to int) bool {
	w.t.Helper()
	a := askPair(w.all[from], &pieces.Question{Kind: pieces.Pieces, Slots: pieces.AllSlots(), After: w.after[[2]int{from, to}]})
	w.after[[2]int{from, to}] = a.Index
	var lacks pieces.Slots
	news := len(a.Pieces) > 0
	a.Pieces = slices.DeleteFunc(a.Pieces, func(p pieces.Piece) bool {
		if w.slots.Add(p.Slot); len(p.Body) == 0 {
			lacks.Add(p.Slot)
		}
		return len(p.Body) == 0
	})
	for _, slot := range takeIn(w.all[to], func(in *Arrival) error { return in.Pieces(pointers(a.Pieces), true) }) {
		lacks.Add(slot)
	}
	w.copy(from, to, lacks)
	return news
}

func pointers(all []pieces.Piece) (to []*pieces.Piece) {
	for i := range all {
		to = append(to, &all[i])
	}
	return to
}

func (w *writers) copy(from, to int, slots pieces.Slots) {
	w.t.Helper()
	for slot := range slots.All() {
		q := &pieces.Question{Kind: pieces.Whole, Has: []stamp.Vector{RegionOf(w.all[to].leader).Vector(nil, slot)}}
		q.Slots.Add(slot)
		c := &askPair(w.all[from], q).Copies[0]
		if q.Has[0].Covers(c.Vector) {
			continue
		}
		w.whole++
		if len(takeIn(w.all[to], func(in *Arrival) error {
			for _, part := range in.Blend(c) {
				w.all[to].apply(0, part)
			}
			return nil
		})) > 0 {
			w.t.Fatalf("the copy of slot %d isn't taken", slot)
		}
	}
}

// sync goes on until nobody has anything new. With copies, no piece is used.
func (w *writers) sync(copies bool) {
	w.t.Helper()
	for round, news := 0, true; news; round++ {
		if news = false; round > 6 {
			w.t.Fatal("the regions don't come to an end")
		}
		for i := range len(w.all) * len(w.all) {
			from, to := i/len(w.all), i%len(w.all)
			if from != to && copies {
				var written pieces.Slots
				for _, p := range askPair(w.all[from], &pieces.Question{Kind: pieces.Pieces, Slots: pieces.AllSlots(), After: w.after[[2]int{from, to}]}).Pieces {
					written.Add(p.Slot)
				}
				w.copy(from, to, written)
			}
			news = from != to && w.send(from, to) || news
		}
		if !news && w.settle() {
			round, news = 0, true
		}
	}
}

// shows returns all that a region has of the slots that were written: with each value its stamps, those that lost, and what is hidden.
func (w *writers) shows(i int) (all []byte) {
	for slot := range w.slots.All() {
		m := w.all[i].leader
		var keys []string
		RegionOf(m).eachKey(slot, func(db int, key []byte) {
			keys = append(keys, fmt.Sprintf("%d %q %x %d\n", db, key, m.DigestValue(db, key), m.ks.DB(db).Find(slot, key).ExpireAt()))
		})
		slices.Sort(keys)
		all = fmt.Append(all, keys)
	}
	return all
}

func (w *writers) mustBeEqual(when string) {
	w.t.Helper()
	for i := range w.all[1:] {
		first, other := strings.Split(string(w.shows(0)), "\n"), strings.Split(string(w.shows(i+1)), "\n")
		for n := range min(len(first), len(other)) {
			if first[n] != other[n] {
				w.t.Fatalf("%s region 0 has %s, and region %d %s", when, first[n], i+1, other[n])
			}
		}
		if w.all[0].leader.Digest() != w.all[i+1].leader.Digest() {
			w.t.Fatalf("%s the regions differ", when)
		}
	}
}

// marksOf returns how many things lie aside beside vectors.
func marksOf(p *pair) (n int) {
	p.leader.ks.DB(keyspace.Aside).Scan(0, 1<<30, func(e *keyspace.Entry) {
		if key := []byte(e.Key()); !bytes.Equal(key, vectorName(nil, hashslot.Of(key))) {
			n++
		}
	})
	return n
}

// TestWritersConverge: whatever the clients of three regions do, and in whatever order these hear of each other, all end with the same, and nothing is left of
// what was deleted.
func TestWritersConverge(t *testing.T) {
	const old, now = rules.Regions, rules.Newest
	for _, levels := range [][]rules.Level{{now, now, now}, {now, now, now}, {now, now, now}, {now, old, now}, {old, now, old}} {
		r := rand.New(rand.NewPCG(seeds.New(t), 11))
		g := newGenerator(r)
		ops := func(n int) (ops []Op) {
			for len(ops) < n {
				// A region deliberately refuses values of a type above its level. See test/types.
				if op := g.op(); op.Cmd.Name != "SWAPDB" && !needsLaterType(op, slices.Min(levels)) {
					ops = append(ops, op)
				}
			}
			return ops
		}
		w := newWritersAt(t, levels, append([]Op{Limit("proto-max-bulk-len", 1<<16)}, ops(300)...)...)
		for round := range seeds.Rounds(25) {
			for range 40 {
				i := r.IntN(len(w.all))
				p := w.all[i]
				p.now += r.Int64N(100)
				g.now = p.now
				if p.apply(r.IntN(3), ops(1+r.IntN(5))...); r.IntN(6) == 0 {
					w.send(i, (i+1+r.IntN(2))%3)
				}
			}
			w.agreeOnTime(0)
			w.sync(round%3 == 2)
			w.agreeOnTime(0)
			w.sync(false)
			w.mustBeEqual(fmt.Sprintf("after round %d", round))
		}
		for _, p := range w.all {
			p.compare()
		}
		w.all[0].doWords("FLUSHALL")
		w.sync(false)
		w.agreeOnTime(1 << 41) // replies to ONCE
		w.sync(false)
		for i, p := range w.all {
			if n := marksOf(p); n > 0 {
				t.Errorf("%d marks are left in region %d: %s", n, i, dump(p.leader.ks))
			}
		}
	}
}

// needsLaterType reports whether op is, or wraps, a module's command from after the given level.
func needsLaterType(op Op, level rules.Level) bool {
	return slices.ContainsFunc(op.Args, func(arg []byte) bool {
		c := lookupCommand([][]byte{arg})
		return c != nil && c.Group == "module" && c.Level > level
	})
}

// agreeOnTime gives all the latest clock, and so much more, and has them delete what is over.
func (w *writers) agreeOnTime(later int64) {
	now := slices.MaxFunc(w.all, func(a, b *pair) int { return int(a.now - b.now) }).now + later
	for _, p := range w.all {
		p.now = now
		p.apply(1 << 20)
	}
}

// play runs steps, with ";" between them. Each is "a COMMAND" or "b COMMAND" for a region, with "= reply" if that matters; "= reply" of "all COMMAND"; "sync";
// "a>b" for one direction; or "a +MS" for a clock.
func (w *writers) play(story string, copies bool) {
	w.t.Helper()
	for step := range strings.SplitSeq(story, ";") {
		step, want, checked := strings.Cut(strings.TrimSpace(step), " = ")
		who, line, _ := strings.Cut(step, " ")
		for _, p := range w.all {
			p.now++
		}
		var ms int64
		switch _, err := fmt.Sscanf(line, "+%d", &ms); {
		case who == "sync":
			w.sync(copies)
		case strings.Contains(who, ">"):
			w.send(int(who[0]-'a'), int(who[2]-'a'))
		case err == nil:
			w.all[who[0]-'a'].now += ms
			w.all[who[0]-'a'].apply(100)
		default:
			for i, p := range w.all {
				if who != "all" && int(who[0]-'a') != i {
					continue
				}
				if got := plainReply(p.doWords(line)); checked && got != want {
					w.t.Errorf("%s in region %c: %q, and not %q", line, 'a'+i, got, want)
				}
			}
		}
	}
}

// plainReply returns the words of a reply.
func plainReply(reply string) string {
	var words []string
	for line := range strings.SplitSeq(strings.TrimSuffix(reply, "\r\n"), "\r\n") {
		switch {
		case line == "$-1":
			words = append(words, "nil")
		case !strings.HasPrefix(line, "*") && !strings.HasPrefix(line, "$"):
			words = append(words, strings.TrimLeft(line, ":+"))
		}
	}
	return strings.Join(words, " ")
}

// conflicts are the rows of the manual's table, and the rules behind them.
var conflicts = map[string]string{
	"the later string":           "a SET k 1; b SET k 2; sync; all GET k = 2",
	"the later field":            "a HSET h f 1 g 1; b HSET h f 2; sync; all HMGET h f g = 2 1",
	"what lost is still there":   "a SET k old; b SET k new; b>c; c DEL k; a>b; sync; all GET k = old",
	"a late clock":               "a +3600000; a RPUSH l first; a RPUSH l second; a SET k first; sync; b RPUSH l third; b SET k second; sync; all LRANGE l 0 -1 = first second third; all GET k = second",
	"counts":                     "a SET n 10; sync; a INCRBY n 5; b DECR n; c INCRBYFLOAT n 0.25; sync; all GET n = 14.25",
	"counts beyond 64 bits":      "a INCRBY n 9223372036854775807; b INCR n; sync; all GET n = 9223372036854775808",
	"counts of fields and score": "a HINCRBY h f 2; b HINCRBYFLOAT h f 0.5; a ZINCRBY z 1.1 m; b ZINCRBY z 2.2 m; sync; all HGET h f = 2.5; all ZSCORE z m = 3.3",
	"DEL takes what it has seen": "a INCRBY n 10; sync; b DEL n; a INCRBY n 3; b>a; sync; all GET n = 3; b SET n 100; a INCR n; sync; all GET n = 101",
	"a count beside a text":      "a SET k text; b INCR k; sync; all GET k = text; a SET k 5; sync; all GET k = 5",
	"an addition stays":          "a SADD s x y; sync; a SREM s x y; b SADD s x z; sync; all SORT s ALPHA = x z",
	"DEL as removals":            "a HSET h f 1; a ZADD z 1 x; sync; a DEL h z; b HSET h g 2; b ZADD z 2 y; sync; all HGETALL h = g 2; all ZRANGE z 0 -1 = y",
	"FLUSHALL as removals":       "a MSET k 1 {k}2 2; sync; a FLUSHALL; b SET k 3; sync; all MGET k {k}2 = 3 nil",
	"the longest time":           "a SET k v; sync; a PEXPIREAT k 1800000000000; b PEXPIREAT k 1750000000000; sync; all PEXPIRETIME k = 1800000000000",
	"SET is for ever":            "a SET k v; sync; a PEXPIRE k 100; b SET k w; sync; a +200; sync; all GET k = w; all TTL k = -1",
	"a clock that is ahead":      "a SET k v PX 60000; sync; b +3600000; b GET k = nil; sync; a GET k = v; a PERSIST k; sync; all GET k = v",
	"a session in use":           "a HSET h f 1; a PEXPIRE h 100; sync; b PEXPIRE h 900000; a +200; a EXISTS h = 0; sync; all HGET h f = 1",
	"HSET beside EXPIRE":         "a HSET h f old; sync; a HSET h f new; b EXPIRE h 100; sync; all HGET h f = new",
	"INCR and EXPIRE each time":  "a INCR n; a EXPIRE n 100; b INCR n; b EXPIRE n 100; sync; all GET n = 2",
	"a limit on requests":        "a INCR n; a PEXPIREAT n 1750000000000; sync; a DEL n; b INCR n; sync; all GET n = 1; all PEXPIRETIME n = 1750000000000",
	"two empty a hash":           "a HSET h f 1 g 2; a EXPIRE h 100; sync; a HDEL h f; b HDEL h g; sync; all EXISTS h = 0",
	"times of fields":            "a HSET h f 1; sync; a HPEXPIREAT h 1800000000000 FIELDS 1 f; b HPEXPIREAT h 1750000000000 FIELDS 1 f; sync; all HPEXPIRETIME h FIELDS 1 f = 1800000000000",
	"pushes stay together":       "a RPUSH l x; sync; a RPUSH l a1 a2; b RPUSH l b1 b2; c LPUSH l c1 c2; b LINSERT l AFTER x y; sync; all LRANGE l 0 -1 = c2 c1 x y a1 a2 b1 b2",
	"both pop the same":          "a RPUSH l x y; sync; a LPOP l = x; b LPOP l = x; sync; all LRANGE l 0 -1 = y",
	"the later LSET":             "a RPUSH l x y; sync; a LSET l 0 a; b LSET l -2 b; c LREM l 0 y; sync; all LRANGE l 0 -1 = b",
	"both get the lock":          "a SET lock a NX = OK; b SET lock b NX = OK; sync; all GET lock = b",
	"the union":                  "a PFADD p x y; b PFADD p y z; sync; all PFCOUNT p = 3",
	"RENAME is DEL and new":      "a SADD {k}1 x; sync; a RENAME {k}1 {k}2; b SADD {k}1 y; sync; all SMEMBERS {k}1 = y; all SMEMBERS {k}2 = x",
	"the later type":             "a SADD k x; b HSET k f 1; sync; all TYPE k = hash; a HDEL k f; sync; all EXISTS k = 0",
	"a script":                   "a EVAL redis.call('INCR',KEYS[1])redis.call('SADD','s','a') 1 n; b INCR n; sync; all GET n = 2; all SCARD s = 1",
	"a long string":              "a SETRANGE k 20000 x; sync; a APPEND k a; sync; b APPEND k b; c APPEND k c; sync; all GETRANGE k 20000 -1 = xac",
	"IDs of each region":         "a XADD x 5-* f a = 5-0; b XADD x 5-* f b = 5-1; c XADD x 5-* f c = 5-2; sync; a XADD x 5-* f a = 5-100; sync; all XLEN x = 4",
	"the same ID":                "a XADD x 1 f a; b XADD x 1 f b; sync; all XRANGE x - + = 1-0 f b",
	"a trim takes what it has seen": "a XADD x 1 f v; a XADD x 3 f v; b XADD x 2 f v; a XTRIM x MAXLEN 0; sync; all XRANGE x - + = 2-0 f v; b XDEL x 2; sync; all EXISTS x = 1;" +
		"all XADD x 3 f v = -ERR The ID specified in XADD is equal or smaller than the target stream top item",
	"a group passes nothing": "a XGROUP CREATE x g $ MKSTREAM; sync; a XADD x 5 f v; b XADD x 3 f v; c XADD x 4 f v; a XREADGROUP GROUP g c STREAMS x > = x 5-0 f v; sync;" +
		"a XREADGROUP GROUP g c COUNT 1 STREAMS x > = x 3-0 f v; a XADD x 6 f v; a XREADGROUP GROUP g c STREAMS x > = x 4-0 f v 6-0 f v; a XPENDING x g = 4 3-0 6-0 c 4",
	"a group made meanwhile": "b XADD x 3 f v; a XADD x 5 f v; a XGROUP CREATE x g $; sync; all XREADGROUP GROUP g c STREAMS x > = x 3-0 f v",
	"XACK holds everywhere": "a XADD x 1 f v; a XADD x 2 f v; a XADD x 3 f v; a XGROUP CREATE x g 0; sync; a XREADGROUP GROUP g c COUNT 2 STREAMS x >; b XREADGROUP GROUP g d STREAMS x >;" +
		"a XACK x g 2 3 = 1; sync; b XPENDING x g = 2 1-0 3-0 d 2; c XREADGROUP GROUP g e NOACK STREAMS x > = x 1-0 f v 3-0 f v; sync; all XPENDING x g = 0 nil nil",
	"XACK of what hasn't come": "a XGROUP CREATE x g $ MKSTREAM; sync; a XADD x 1 f v; a XREADGROUP GROUP g c STREAMS x >; b XADD x 2 f v; b XREADGROUP GROUP g c STREAMS x >;" +
		"b XACK x g 1 2 = 1; b>a; a XPENDING x g = 1 1-0 1-0 c 1",
	"a group of two makers": "a XGROUP CREATE x g $ MKSTREAM; b XGROUP CREATE x g $ MKSTREAM; a XADD x 2 f v; b XADD x 1 f v; a XREADGROUP GROUP g c NOACK STREAMS x >; sync;" +
		"all XREADGROUP GROUP g c STREAMS x > = x 1-0 f v",
	"a group begins anew": "a XADD x 1 f v; a XGROUP CREATE x g $; sync; b XGROUP SETID x g 0; a XADD x 2 f v; sync; all XREADGROUP GROUP g c STREAMS x > = x 1-0 f v 2-0 f v",
	"EXPIRE of a stream": "a XADD x 1 f v; a XGROUP CREATE x g 0; sync; b XADD x 2 f v; sync; b XREADGROUP GROUP g c STREAMS x >; a EXPIRE x 100; a>b; b XPENDING x g = 2 1-0 2-0 c 2;" +
		"sync; all XLEN x = 2",
}

// ofRedisDocs are the cases of Redis's documentation of Active-Active (redis/docs, develop). All end as they do there, unless a comment says why not.
var ofRedisDocs = map[string]string{
	"strings":           "a SET k a; b SET k b; sync; all GET k = b; a SET k c; sync; b SET k d; sync; all GET k = d",
	"counters":          "a INCRBY n 7; b INCRBY n 3; a GET n = 7; b GET n = 3; sync; all GET n = 10; a DECRBY n 3; b INCRBY n 6; sync; all GET n = 13",
	"expiry":            "a SET k v; sync; a EXPIRE k 10; b EXPIRE k 50; sync; all TTL k = 50; a EXPIRE k 10; b EXPIRE k 50; c PERSIST k; sync; all TTL k = -1",
	"hashes":            "a HSET h f a; b HSET h g b; sync; all HMGET h f g = a b",
	"sets":              "a SADD s a; b SADD s b; sync; all SORT s ALPHA = a b; a SREM s a; b SADD s c; a SREM s c; sync; all SORT s ALPHA = b c",
	"a set and DEL":     "a SADD s a; sync; a SADD s b; b DEL s; sync; all SMEMBERS s = b",
	"pushes in turn":    "a LPUSH l hello; sync; b LPUSH l world; sync; all LRANGE l 0 -1 = world hello",
	"insertions":        "a LPUSH l x; sync; a LINSERT l AFTER x y1; b LINSERT l AFTER x y2; sync; all LRANGE l 0 -1 = x y1 y2",
	"a push and DEL":    "a LPUSH l x; sync; a LPUSH l y; b DEL l; sync; all LRANGE l 0 -1 = y",
	"pops":              "a LPUSH l x y z; sync; b RPOP l = x; sync; a RPOP l = y; sync; all RPOP l = z; sync; all EXISTS l = 0",
	"members in turn":   "a ZADD z 1.1 x; sync; b ZADD z 1.2 y; sync; all ZRANGE z 0 -1 = x y",
	"the later score":   "a ZADD z 1.1 x; b ZADD z 2.1 x; sync; all ZSCORE z x = 2.1",
	"scores that count": "a ZADD z 1.1 x; sync; a ZINCRBY z 1.0 x; b ZINCRBY z 1.0 x; sync; all ZSCORE z x = 3.1",
	"ZREM and ZINCRBY":  "a ZADD z 4.1 x; sync; a ZREM z x; b ZINCRBY z 2.0 x = 6.1; sync; all ZSCORE z x = 2",
	"HyperLogLogs":      "a PFADD p x; sync; b PFADD p y; sync; all PFCOUNT p = 2; a PFADD q x; b PFADD q y; sync; all PFCOUNT q = 2",
	"entries":           "a XADD x * text hello; b XADD x * text goodbye; b XLEN x = 1; sync; all XLEN x = 2",
	"an entry and DEL":  "a XADD x 1 text hello; sync; a DEL x; b XADD x 2 text goodbye; sync; all XRANGE x - + = 2-0 text goodbye",
	"XREAD passes": "a XADD x 110 f v; b XADD x 115 f v; a XADD x 120 f v; a XADD x 130 f v; a XREAD COUNT 2 STREAMS x 0 = x 110-0 f v 120-0 f v; sync;" +
		"a XREAD COUNT 2 STREAMS x 120-0 = x 130-0 f v; all XREAD STREAMS x 0 = x 110-0 f v 115-0 f v 120-0 f v 130-0 f v",
	"two groups": "a XADD x 1 f v; sync; a XGROUP CREATE x g1 0; b XGROUP CREATE x g2 0; sync; all XPENDING x g1 = 0 nil nil; all XPENDING x g2 = 0 nil nil",
	"pending entries": "a XADD x 110 f v; sync; a XGROUP CREATE x g 0; a XREADGROUP GROUP g Alice STREAMS x >; sync; a XPENDING x g = 1 110-0 110-0 Alice 1; b XPENDING x g = 0 nil nil;" +
		"b XREADGROUP GROUP g Bob STREAMS x > = x 110-0 f v",
	// There both stay. Here IDs are unique, as in Redis.
	"an ID twice": "a XADD x 100-1 f v; b XADD x 100-1 f v; sync; all XLEN x = 1",
	// There deletions win in these two. Here they never take what they haven't seen.
	"a group and DEL":     "a XGROUP CREATE x g1 0 MKSTREAM; sync; a DEL x; b XGROUP CREATE x g2 0; sync; all XGROUP DESTROY x g1 = 0; all XPENDING x g2 = 0 nil nil",
	"a group and DESTROY": "a XGROUP CREATE x g 0 MKSTREAM; a>b; b XGROUP DESTROY x g; c XGROUP CREATE x g 0 MKSTREAM; sync; all XPENDING x g = 0 nil nil",
	// There only what has no gap in front of it holds elsewhere, and 130 would be read again.
	"XACK with a gap": "a XADD x 110 f v; a XADD x 120 f v; a XADD x 130 f v; a XGROUP CREATE x g 0; sync; a XREADGROUP GROUP g Alice STREAMS x >; a XACK x g 110 130; sync;" +
		"b XREADGROUP GROUP g Bob STREAMS x > = x 120-0 f v",
	// There the first instance wins. Either is arbitrary.
	"the same millisecond": "b +1; b ZADD z 2.1 x; a ZADD z 1.1 x; sync; all ZSCORE z x = 2.1",
	// There DEL wins. Here a HyperLogLog is a string like any other, and a deletion never takes what it hasn't seen.
	"PFADD and DEL": "a PFADD p x; sync; a PFADD p y; b DEL p; sync; all PFCOUNT p = 2",
}

// TestConflicts has each with pieces and with copies. In the end all is deleted, and leaves nothing.
func TestConflicts(t *testing.T) {
	all := maps.Clone(conflicts)
	maps.Copy(all, ofRedisDocs)
	for name, story := range all {
		t.Run(name, func(t *testing.T) {
			for _, copies := range []bool{false, true} {
				w := newWriters(t, 3)
				w.play(story+"; sync", copies)
				if w.play("b FLUSHALL; sync; c FLUSHALL; sync", copies); marksOf(w.all[0])+marksOf(w.all[1])+marksOf(w.all[2]) > 0 {
					t.Errorf("marks are left: %s", dump(w.all[0].leader.ks))
				}
			}
		})
	}
}

// TestZeroScores checks that all regions show the same sign of a zero score, whatever the encoding
// and the previous score in the receiving region.
func TestZeroScores(t *testing.T) {
	long := strings.Repeat("x", 200) // too long for a listpack
	for _, story := range []string{
		"a ZADD z 1 LONG -0 m; sync; all ZSCORE z m = -0",
		"a ZADD z 1 LONG; a ZADD z -0 m; a ZREM z LONG; sync; all ZSCORE z m = -0",
		"a ZADD z 1 LONG 0 m; sync; a ZADD z 1 m -0 m; sync; all ZSCORE z m = -0",
		"a ZADD z 1 LONG; sync; a ZADD z -0 m; sync; b ZADD z 1 m 0 m; sync; all ZSCORE z m = 0",
		"a ZADD z 1 LONG; sync; a ZADD z 0 m; b ZADD z -0 m; sync; all ZSCORE z m = -0",
		"a ZADD z -0 m; sync; all ZSCORE z m = 0",
	} {
		for _, copies := range []bool{false, true} {
			w := newWriters(t, 3)
			w.play(strings.ReplaceAll(story, "LONG", long), copies)
			w.mustBeEqual(story)
			for _, p := range w.all {
				p.compare()
			}
		}
	}
}

// TestSmallPieces: a write to a large value is as small as it is, and needs no copy.
func TestSmallPieces(t *testing.T) {
	var before []Op
	for i := range 3000 {
		for _, line := range []string{"HSET h f%d v", "SADD s m%d", "ZADD z 1 m%d", "RPUSH l e%d", "XADD x 1-1%d f v", "APPEND k 0123456789%d"} {
			before = append(before, opOf(fmt.Sprintf(line, i), 0))
		}
	}
	w := newWriters(t, 2, before...)
	w.play("a XGROUP CREATE x g 0; a APPEND k x; sync", false) // the string goes whole once
	w.after[[2]int{0, 1}] = w.all[0].index
	w.play("a HSET h f1 w; a HINCRBY h n 1; a SPOP s; a ZPOPMIN z; a ZREMRANGEBYRANK z 5 6; a LPOP l; a RPUSH l x; a LINSERT l BEFORE e1500 y; a LSET l 7 z; a LTRIM l 1 -2;"+
		"a LMOVE l l LEFT RIGHT; a XADD x MAXLEN 3000 * f v; a XREADGROUP GROUP g c STREAMS x >; a XACK x g 1-17; a SETBIT k 7 1; a EXPIRE k 100", false)
	for _, p := range askPair(w.all[0], &pieces.Question{Kind: pieces.Pieces, Slots: pieces.AllSlots(), After: w.after[[2]int{0, 1}]}).Pieces {
		if len(p.Body) == 0 || len(p.Body) > 90 {
			t.Errorf("a piece has %d bytes: %.80q", len(p.Body), p.Body)
		}
	}
	w.play("b RPUSH l y; b HSET h f2 w; sync", false)
	if w.mustBeEqual("in the end"); w.whole > 0 {
		t.Errorf("%d slots have come whole", w.whole)
	}
}

// TestHomesAtGroup: a group refuses what has another home, before anything of a step has run.
func TestHomesAtGroup(t *testing.T) {
	p := regionPair(t, Standing{Epoch: 1, Since: 1, Life: lifeUS, Base: stamp.First(lifeEU), Writes: true,
		Homes: &Homes{Patterns: []KeyHome{{"lock:us:*", ThisRegion}, {"lock:*", OtherRegion}}}})
	for line, want := range map[string]string{"SET k v": "+OK", "SET lock:us:1 v": "+OK", "XADD lock:us:2 1-1 f v": "$3", "COPY lock:1 k2": ":0",
		"MSET a 1 lock:1 2": "-" + errOtherHome, "XADD lock:2 * f v": "-" + errOtherHome, "XGROUP CREATE lock:2 g $ MKSTREAM": "-" + errOtherHome, "FUNCTION FLUSH": "-" + errOtherHome,
		"EVAL redis.call('SET','a',1) 1 lock:1": "-" + errOtherHome, "EVAL redis.call('SET','lock:1',1) 0": "-" + errForeignKey} {
		if got := p.doWords(line); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %q", line, got)
		}
	}
	p.apply(0, Op{Tx: []Op{opOf("SET a 1", 0), opOf("DEL lock:1", 0)}, Slot: -1})
	if got := p.doWords("EXISTS a lock:1 x"); got != ":0\r\n" {
		t.Errorf("there are %q", got)
	}
}

// TestDamagedPieces: whatever another region sends, the group goes on, and the replicas agree.
func TestDamagedPieces(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 12))
	w := newWriters(t, 2)
	w.play("a HSET {t}h f 1 g 2; a RPUSH {t}l x y z; a ZADD {t}z 1 m 2 n; a XADD {t}x * f v; sync; a HINCRBY {t}h f 1; a LPOP {t}l; a ZINCRBY {t}z 2 m; a XADD {t}x * f v; a EXPIRE {t}l 9;"+
		"a XGROUP CREATE {t}x g 0; a XREADGROUP GROUP g c NOACK STREAMS {t}x >", false)
	sent := askPair(w.all[0], &pieces.Question{Kind: pieces.Pieces, Slots: pieces.AllSlots(), After: w.after[[2]int{0, 1}] - 5}).Pieces
	for range 3000 {
		p := sent[r.IntN(len(sent))]
		p.Seen, p.Body = vectorOf(w.all[1], "t"), bytes.Clone(p.Body)
		p.Stamp, p.Body[r.IntN(len(p.Body))] = stamp.Next(0, p.Seen.Newest(), lifeEU), byte(r.IntN(8)<<r.IntN(6))
		takeIn(w.all[1], func(in *Arrival) error { return in.Pieces([]*pieces.Piece{&p}, true) })
		w.all[1].doWords([]string{"HINCRBY {t}h f 1", "RPUSH {t}l w", "EXPIRE {t}z 100", "LPOP {t}l", "XADD {t}x * f v", "XREADGROUP GROUP g c STREAMS {t}x >"}[r.IntN(6)])
	}
	w.all[1].compare()
}

// TestWriteBesideNewLife: a write can be in the entry with which a group goes on in another life. Other regions get it, and what follows.
func TestWriteBesideNewLife(t *testing.T) {
	w := newWriters(t, 2)
	p, next := w.all[0], RegionOf(w.all[0].leader).State().Standing
	next.Epoch, next.Life = 2, stamp.LifeOf(0, 2)
	p.apply(0, Stand(next), p.op("SET", "a", "1"))
	p.doWords("SET b 2")
	a := askPair(p, &pieces.Question{Kind: pieces.Compare, Slots: pieces.AllSlots(), Newest: make([]stamp.Stamp, hashslot.Count)})
	for _, c := range a.Copies {
		var slots pieces.Slots
		slots.Add(c.Slot)
		w.copy(0, 1, slots)
	}
	w.after[[2]int{0, 1}] = a.Index
	w.send(0, 1)
	w.all[1].want("MGET a b", "*2\r\n$1\r\n1\r\n$1\r\n2\r\n")
}

// TestUntidyWhilePurged: who tidies may still look at a slot that has moved away, and of whose keys and marks only some are left.
func TestUntidyWhilePurged(t *testing.T) {
	p, slot := newWriters(t, 2).all[0], hashslot.Of([]byte("l"))
	for i := range 8 {
		p.apply(0, p.op("RPUSH", fmt.Sprint("{l}", i), "a"))
		p.apply(0, p.op("LPUSH", fmt.Sprint("{l}", i), "b"))
	}
	var gone, rest SlotSet
	gone.Add(slot, slot)
	rest.Add(0, slot-1)
	p.apply(0, Own(&rest, 2)...)
	for range 20 {
		if p.apply(0, Purge(&gone, 1)...); RegionOf(p.leader).Untidy(slot) {
			t.Fatal("a slot of another group is to be tidied")
		}
	}
	if n := marksOf(p) + p.leader.ks.DB(0).Len(); n > 0 {
		t.Errorf("%d keys and marks weren't purged", n)
	}
}

// TestPatchAboveLocalLimit sends a region two commands, of which the second exceeds its
// proto-max-bulk-len. The region then writes to the key before it can fetch a copy of the slot.
func TestPatchAboveLocalLimit(t *testing.T) {
	w := newWriters(t, 3)
	source, limited := w.all[0], w.all[1]
	source.doWords("SETRANGE k 20000 x")
	w.sync(false)
	source.apply(0, Limit("proto-max-bulk-len", 16<<20))
	source.apply(0, source.op("APPEND", "k", "a"), source.op("SETRANGE", "k", "100000", "z"))
	a := askPair(source, &pieces.Question{Kind: pieces.Pieces, Slots: pieces.AllSlots(), After: w.after[[2]int{0, 1}]})
	takeIn(limited, func(in *Arrival) error { return in.Pieces(pointers(a.Pieces), true) })
	limited.now += 5000
	limited.doWords("SETRANGE k 0 b")
	w.send(1, 2)
	w.sync(false)
	w.mustBeEqual("after the patch")
	if got := limited.doWords("SETRANGE k 100000 c"); !strings.Contains(got, "proto-max-bulk-len") {
		t.Errorf("the limit no longer applies to clients: %q", got)
	}
}
