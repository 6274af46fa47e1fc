package fsm

import (
	"fmt"
	"maps"
	"testing"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// settle has each region delete what has expired, as its primary does once it has received all
// writes of the others. It reports whether there was something.
func (w *writers) settle() (did bool) {
	for _, p := range w.all {
		in := NewArrival(RegionOf(p.leader).State().Epoch, 0, 0)
		for slot := range uint16(hashslot.Count) {
			if RegionOf(p.leader).Unsettled(slot, nil) {
				in.Settle(slot, nil)
			}
		}
		if !in.Empty() {
			p.apply(0, in.Op())
			did = true
		}
	}
	return did
}

// renewals are stories for writers.play in which a deadline changes beside a removal or an expiry.
var renewals = map[string]string{
	"SREM":  "a SADD k x y; sync; b EXPIRE k 100; a SREM k x; sync; all SMEMBERS k = y; all TTL k = 100",
	"HDEL":  "a HSET k f 1 g 2; sync; b PEXPIREAT k 1800000000000; a HDEL k f; sync; all HKEYS k = g",
	"ZREM":  "a ZADD k 1 x 2 y; a EXPIRE k 9; sync; b PERSIST k; a ZREM k x; sync; all ZRANGE k 0 -1 = y; all TTL k = -1",
	"LPOP":  "a RPUSH k x y; sync; b EXPIRE k 100; a LPOP k; sync; all LRANGE k 0 -1 = y",
	"XDEL":  "a XADD k 1 f v; a XADD k 2 f v; sync; b EXPIRE k 100; a XDEL k 1; sync; all XLEN k = 1",
	"DEL":   "a SET k v; a SADD s x; sync; b GETEX k EX 100; b EXPIRE s 100; a DEL k s; sync; all EXISTS k s = 0",
	"types": "a SET k v; b SADD k x y; sync; a EXPIRE k 100; b SREM k x; sync; all SMEMBERS k = y",
	"fields": "a HSET k f 1 g 2 h 3 i 4; sync; b HEXPIRE k 100 FIELDS 1 f; b HGETEX k EX 100 FIELDS 1 g; b HEXPIRE k 9 FIELDS 1 h;" +
		"b HPERSIST k FIELDS 1 h; a HDEL k f g h; sync; all HKEYS k = i",
	"removed, expired and renewed": "a SADD k x y; a PEXPIRE k 100; sync; b EXPIRE k 900; a SREM k x; a +200; a EXISTS k = 0; sync; all SMEMBERS k = y",
	"removed before the renewal":   "a SADD k x y; a PEXPIRE k 100; sync; b SREM k x; a +200; b>a; b EXPIRE k 900; sync; all SMEMBERS k = y",
	"a renewed counter":            "a INCRBY k 5; a PEXPIRE k 100; sync; b INCR k; b EXPIRE k 900; a +200; sync; all GET k = 6",
	"a renewed list":               "a RPUSH k x y; a PEXPIRE k 100; sync; b PERSIST k; a +200; c +200; sync; all LRANGE k 0 -1 = x y",
	"a renewed stream": "a XADD k 1 f v; a XADD k 2 f v; a XGROUP CREATE k g 0; a PEXPIRE k 100; sync; b XREADGROUP GROUP g c COUNT 1 NOACK STREAMS k >;" +
		"a +200; b>a; a +1; b EXPIRE k 900; sync; all XREADGROUP GROUP g c STREAMS k > = k 2-0 f v",
	"a renewed field":       "a HSET k f 1 g 2; a HPEXPIRE k 100 FIELDS 1 f; sync; b HEXPIRE k 900 FIELDS 1 f; a +200; a HKEYS k = g; sync; all HGET k f = 1",
	"a renewed last field":  "a HSET k f 1; a HPEXPIRE k 100 FIELDS 1 f; sync; b HPERSIST k FIELDS 1 f; a +200; a EXISTS k = 0; sync; all HGET k f = 1",
	"an expired count":      "a HSET k f 10 g 1; a HPEXPIRE k 100 FIELDS 1 f; sync; a +200; b +200; a HINCRBY k f 1; b HINCRBY k f 1; sync; all HGET k f = 2",
	"a new key":             "a SADD k x; a PEXPIRE k 100; sync; a +200; a SADD k y; sync; all SMEMBERS k = y; all TTL k = -1",
	"a clock ahead of them": "a HSET k f 1; a HEXPIRE k 60 FIELDS 1 f; sync; b +3600000; b EXISTS k = 0; sync; a HGET k f = 1",
}

// TestRenewals runs each story with deltas and with copies. Everything then expires, which must
// leave no metadata.
func TestRenewals(t *testing.T) {
	for name, story := range renewals {
		t.Run(name, func(t *testing.T) {
			for _, copies := range []bool{false, true} {
				w := newWriters(t, 3)
				w.play(story+"; sync; a EXPIRE k 1; sync", copies)
				w.agreeOnTime(1 << 30)
				w.sync(copies)
				for i, p := range w.all {
					if marksOf(p) > 0 {
						t.Errorf("marks are left in region %d: %s", i, dump(p.leader.ks))
					}
				}
			}
		})
	}
}

// TestConflictsBeforeDeferredExpiry keeps the rules of the level before, which logs still have.
func TestConflictsBeforeDeferredExpiry(t *testing.T) {
	all := maps.Clone(conflicts)
	all["EXPIRE and DEL"] = "a XADD x 1 f v; a XADD x 2 f v; sync; a EXPIRE x 100; c DEL x; sync; all XLEN x = 2"
	for name, story := range all {
		t.Run(name, func(t *testing.T) {
			w := newWritersAt(t, []rules.Level{rules.Regions, rules.Regions, rules.Regions})
			w.play(story, false)
		})
	}
}

// TestDeadlinesAreSmall checks that neither the delta nor the work depends on the size of a value.
func TestDeadlinesAreSmall(t *testing.T) {
	var before []Op
	for i := range 5000 {
		for _, line := range []string{"HSET h f%d v", "SADD s m%d", "ZADD z 1 m%d", "RPUSH l e%d", "XADD x 1-1%d f v", "APPEND k %d"} {
			before = append(before, opOf(fmt.Sprintf(line, i), 0))
		}
	}
	w := newWriters(t, 2, before...)
	lines := []string{"GETEX k EX 100", "GETEX k PERSIST", "HEXPIRE h 100 FIELDS 1 f1", "HGETEX h PX 90000 FIELDS 1 f1", "HPERSIST h FIELDS 1 f1"}
	for _, key := range []string{"h", "s", "z", "l", "x", "k"} {
		lines = append(lines, "EXPIRE "+key+" 100", "PEXPIREAT "+key+" 1800000000000", "PERSIST "+key)
	}
	for _, line := range lines {
		from := w.all[0].index
		warmedUp := false
		allocations := testing.AllocsPerRun(1, func() {
			if warmedUp {
				w.play("a "+line+"; a>b", false)
			}
			warmedUp = true
		})
		sent := askPair(w.all[0], &pieces.Question{Kind: pieces.Pieces, Slots: pieces.AllSlots(), After: from}).Pieces
		if len(sent) != 1 || len(sent[0].Body) == 0 || len(sent[0].Body) > 60 || allocations > 1000 {
			t.Errorf("%s: %.0f allocations, deltas %.200v", line, allocations, sent)
		}
	}
	if w.mustBeEqual("in the end"); w.whole > 0 {
		t.Errorf("%d slots were copied", w.whole)
	}
}

// TestHorizons checks for which regions the deletion of an expired key waits.
func TestHorizons(t *testing.T) {
	p := newWriters(t, 2).all[0]
	created := p.now
	p.doWords("SET k v PX 100")
	p.now += 200
	p.apply(10)
	for h, deletes := range map[Horizon]bool{
		{Received: created, Contact: created}:                   false,
		{Received: created + 200, Contact: created + 200}:       false, // its clock may be behind
		{Contact: created + 10_000}:                             false,
		{Received: created + 10_000, Contact: created + 10_000}: true,
		{Contact: created - 100_000}:                            true, // it has never seen the key
	} {
		if got := RegionOf(p.leader).Unsettled(hashslot.Of([]byte("k")), []Horizon{h}); got != deletes {
			t.Errorf("with %+v the key is deleted: %v", h, got)
		}
	}
}

// TestHighestExpiryConverges uses the time that deltas reserve for keys without an expiry.
func TestHighestExpiryConverges(t *testing.T) {
	w := newWriters(t, 2)
	for _, line := range []string{"SET a 1 PXAT 9223372036854775807", "SADD b 1", "PEXPIREAT b 9223372036854775807"} {
		w.all[0].doWords(line)
	}
	w.sync(false)
	w.mustBeEqual("with the highest expiry")
}

// TestHighestFieldExpiryConverges is TestHighestExpiryConverges for hash fields.
func TestHighestFieldExpiryConverges(t *testing.T) {
	const highest, lowered = "9223372036854775807", "9223372036854775806"
	for _, command := range []string{
		"HPEXPIREAT h " + highest + " FIELDS 1 f",
		"HGETEX h PXAT " + highest + " FIELDS 1 f",
		"HSETEX h PXAT " + highest + " FIELDS 1 f w",
	} {
		story := "a HSET h f v; sync; a " + command + "; sync; "
		newWriters(t, 2).play(story+"all HPEXPIRETIME h FIELDS 1 f = "+lowered, false)
		released := newWritersAt(t, []rules.Level{rules.LatestExpiry, rules.LatestExpiry})
		released.play(story+"a HPEXPIRETIME h FIELDS 1 f = "+highest, false)
	}
}
