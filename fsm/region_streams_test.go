package fsm

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/tidwall/redcon"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// idsIn returns those of the entries in a reply, each of which has the field f.
func idsIn(reply string) (ids []string) {
	words := strings.Fields(plainReply(reply))
	for i, word := range words {
		if word == "f" {
			ids = append(ids, words[i-1])
		}
	}
	return ids
}

// TestGroupsInRegions: wherever entries are added and read, with whatever clocks, each region that reads on gets all that nobody has acknowledged, and none twice.
func TestGroupsInRegions(t *testing.T) {
	for range seeds.Rounds(20) {
		r := rand.New(rand.NewPCG(seeds.New(t), 13))
		w := newWriters(t, 3, Limit("stream-node-max-entries", 4), opOf("XGROUP CREATE x g $ MKSTREAM", 0))
		w.all[1].now += 30
		added, acked, got := map[string]bool{}, map[string]bool{}, []map[string]bool{{}, {}, {}}
		read := func(i int, how string) []string {
			ids := idsIn(w.all[i].doWords("XREADGROUP GROUP g c " + how + " STREAMS x >"))
			for _, id := range ids {
				if got[i][id] {
					t.Fatalf("region %d gets %s twice", i, id)
				}
				got[i][id] = true
			}
			return ids
		}
		for range 300 {
			i := r.IntN(3)
			p, to := w.all[i], (i+1+r.IntN(2))%3
			switch p.now += r.Int64N(2); r.IntN(10) {
			case 0:
				w.send(i, to)
			case 1:
				w.slots.Add(hashslot.Of([]byte("x")))
				w.copy(i, to, w.slots)
			case 2, 3:
				for _, id := range read(i, "COUNT 3") {
					if r.IntN(4) > 0 {
						acked[id] = plainReply(p.doWords("XACK x g "+id)) == "1" || acked[id]
					}
				}
			default:
				id := plainReply(p.doWords("XADD x * f v"))
				if added[id] {
					t.Fatalf("two entries are %s", id)
				}
				added[id] = true
			}
		}
		w.sync(false)
		w.mustBeEqual("in the end")
		for i, p := range w.all {
			read(i, "COUNT 1000")
			pending := idsIn(p.doWords("XREADGROUP GROUP g c STREAMS x 0"))
			for _, id := range pending {
				if acked[id] || !added[id] {
					t.Fatalf("%s is pending in region %d", id, i)
				}
			}
			if want := len(added) - len(acked); len(pending) != want || !strings.HasSuffix(plainReply(p.doWords("XINFO GROUPS x")), "lag 0") {
				t.Fatalf("region %d has %d pending, and not %d: %s", i, len(pending), want, plainReply(p.doWords("XINFO GROUPS x")))
			}
			p.compare()
		}
	}
}

// TestStreamWithHome: another region has its pending entries too, by pieces and by copies, also if all had written it before.
func TestStreamWithHome(t *testing.T) {
	for _, copies := range []bool{false, true} {
		w := newWriters(t, 2)
		w.play("a XADD x 1 f v; b XADD x 2 f v; a XGROUP CREATE x g 0; sync; b XREADGROUP GROUP g gone STREAMS x >", copies)
		for i, writer := range []Writer{ThisRegion, OtherRegion} {
			w.all[i].apply(0, Stand(Standing{Epoch: 2, Since: 1, View: 7, Life: stamp.LifeOf(i, 1), Base: stamp.First(lifeEU), Writes: true, Homes: &Homes{Patterns: []KeyHome{{"x", writer}}}}))
		}
		w.play("a XADD x 2-* f v = 2-1; sync; a XREADGROUP GROUP g c COUNT 2 STREAMS x >; sync; a XCLAIM x g d 0 2-0; sync; all XPENDING x g = 2 1-0 2-0 c 1 d 1", copies)
	}
}

// TestStreamInsert: entries that come late stand in their place, in nodes that don't get ever smaller.
func TestStreamInsert(t *testing.T) {
	r, s := rand.New(rand.NewPCG(seeds.New(t), 14)), &keyspace.Stream{}
	limits, pairs := keyspace.DefaultLimits(), [][]byte{[]byte("f"), []byte("v")}
	const n = 3000
	s.Add(keyspace.StreamID{MS: n + 1}, pairs, &limits)
	before := s.Clone()
	for _, ms := range append(r.Perm(n), 7) {
		s.Insert([]keyspace.StreamItem{{ID: keyspace.StreamID{MS: uint64(ms + 1)}, Pairs: pairs}}, &limits)
	}
	next := uint64(1)
	s.Walk(keyspace.StreamID{}, keyspace.MaxStreamID, false, func(e *keyspace.StreamEntry) bool {
		next++
		return e.ID.MS+1 == next
	})
	if got := fmt.Sprint(next, s.Len(), s.Added(), s.FirstID(), before.Len(), before.Nodes()); got != "3002 3001 3001 1-0 1 1" || s.Nodes() > 2*n/limits.StreamNodeMaxEntries {
		t.Errorf("%s in %d nodes", got, s.Nodes())
	}
}

// TestLateEntryIsFed: who follows the effects, as replicas of Redis's kind do, ends with the same stream.
func TestLateEntryIsFed(t *testing.T) {
	w := newWriters(t, 2)
	w.all[0].leader.Record(true, -1)
	w.play("a XADD x 5 f v; a XGROUP CREATE x g $; sync; a XADD x 9 f v; b XADD x 7 f v; a XREADGROUP GROUP g c STREAMS x >; sync; a XREADGROUP GROUP g c STREAMS x >", false)
	replica := newPair(t, Options{})
	replica.level = w.all[0].level
	for rest := w.all[0].leader.TakeEffects().Commands; len(rest) > 0; {
		_, args, _, left, err := redcon.ReadNextCommand(rest, nil)
		if rest = left; err != nil {
			t.Fatal(err)
		}
		if findWrite(args) != nil {
			replica.do(0, args)
		}
	}
	if got := plainReply(replica.doWords("XRANGE x - +") + replica.doWords("XPENDING x g")); got != "5-0 f v 7-0 f v 9-0 f v 2 7-0 9-0 c 2" {
		t.Error(got)
	}
}
