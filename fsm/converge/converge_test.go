package converge_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
)

// newRegions returns n regions that have all received the effect of one command.
func newRegions(t *testing.T, n int, command string) []*region {
	all := []*region{newRegion(t, 0)}
	d := all[0].write(command)
	for i := 1; i < n; i++ {
		all = append(all, newRegion(t, i))
		all[i].merge(d)
	}
	return all
}

// TestConcurrentWrites checks the rules for conflicts. Three regions write concurrently, and a fourth
// only receives. The result must not depend on the order of the merges, nor on whether a region
// receives deltas or whole slots.
func TestConcurrentWrites(t *testing.T) {
	for _, c := range []struct{ name, before, writes, want string }{
		{"last string wins", "SET k x", "SET k c, SET k a, SET k b", "string b"},
		{"write survives a later deletion", "SET k x", "SET k a, DEL k, DEL k", "string a"},
		{"increments add up", "SET k 10", "INCRBY k 1, INCRBY k 20, INCRBY k -4", "string 27"},
		{"deletion resets only known increments", "INCRBY k 10", "INCRBY k 1, INCRBY k 2, DEL k", "string 3"},
		{"addition wins over removal", "SADD k a b c", "SADD k a, SREM k a b, SADD k d", "set a c d"},
		{"deletion removes only known members", "SADD k a b", "SADD k c, DEL k, SADD k d", "set c d"},
		{"removals empty a set", "SADD k a b c", "SREM k a, SREM k b, SREM k c", "none"},
		{"fields merge separately", "HSET k a 0 b 0 c 0", "HSET k a 1 b 1, HSET k a 2, HDEL k c", "hash a=2 b=1"},
		{"pushes stay together", "RPUSH k x", "RPUSH k a b, RPUSH k c d, LPUSH k e", "list e x a b c d"},
		{"element popped twice", "RPUSH k a b c", "LPOP k 1, LPOP k 1, LSET k 2 z", "list b z"},
		{"last type wins", "DEL k", "SET k a, RPUSH k b, SADD k c", "set c"},
		{"longest deadline wins", "SET k x", "PEXPIREAT k 7000, PEXPIREAT k 9000, PEXPIREAT k 8000", "string x until 9000"},
		{"PERSIST wins", "SET k x PXAT 5000", "PERSIST k, PEXPIREAT k 9000, PEXPIREAT k 8000", "string x"},
		{"deadline does not undo removal", "SADD k a b c", "SREM k a, SREM k b, PEXPIREAT k 9000", "set c until 9000"},
	} {
		for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
			for _, via := range []string{"deltas", "copies"} {
				t.Run(fmt.Sprintf("%s/%s%v", c.name, via, order), func(t *testing.T) {
					all := newRegions(t, 4, c.before)
					var deltas []*delta
					for i, command := range strings.Split(c.writes, ",") {
						deltas = append(deltas, all[i].write(command))
					}
					for to, r := range slices.Backward(all) {
						for _, from := range order {
							switch {
							case from == to:
							case via == "deltas":
								r.merge(deltas[from])
							default:
								r.copyFrom(all[from])
							}
						}
						r.expect(c.want)
					}
				})
			}
		}
	}
}

// randomCommand returns a command that is valid for the region's current value.
func randomCommand(rnd *rand.Rand, r *region) string {
	choices := []string{"SET k #", "INCRBY k #", "SADD k # #", "HSET k # # # #", "RPUSH k # #"}
	if e := r.entry(); e != nil {
		choices = map[keyspace.Kind][]string{
			keyspace.KindString: {"SET k #", "INCRBY k #"},
			keyspace.KindSet:    {"SADD k # #", "SREM k #"},
			keyspace.KindHash:   {"HSET k # #", "HDEL k #"},
			keyspace.KindList:   {"RPUSH k # #", "LPUSH k #", "LPOP k 1", "RPOP k 1", "LSET k 0 #"},
		}[e.Kind()]
		if rnd.IntN(4) == 0 {
			choices = []string{"DEL k", "PEXPIREAT k #0000", "PERSIST k"}
		}
	}
	return strings.Map(func(c rune) rune {
		if c == '#' {
			return '1' + rnd.Int32N(5)
		}
		return c
	}, choices[rnd.IntN(len(choices))])
}

// TestRandomHistoriesConverge interleaves writes, deltas and slot copies. Whenever two regions have
// received the same writes, they must show the same value.
func TestRandomHistoriesConverge(t *testing.T) {
	for seed := range uint64(200) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			rnd, all := rand.New(rand.NewPCG(seed, 0)), newRegions(t, 3, "DEL k")
			var history []*delta // in causal order
			valueAt := map[string]string{}
			compare := func(r *region) {
				if want, ok := valueAt[r.vector.String()]; ok {
					r.expect(want)
				}
				valueAt[r.vector.String()] = r.visible()
			}
			deliver := func(r *region, upTo stamp.Vector) {
				for _, d := range history {
					if upTo.Has(d.at) && !r.vector.Has(d.at) {
						r.merge(d)
						compare(r)
					}
				}
			}
			for range 60 {
				r, other := all[rnd.IntN(3)], all[rnd.IntN(3)]
				switch rnd.IntN(4) {
				case 0:
					deliver(r, other.vector)
				case 1:
					r.copyFrom(other)
				default:
					history = append(history, r.write(randomCommand(rnd, r)))
				}
				compare(r)
			}
			for _, r := range all {
				for _, other := range all {
					deliver(r, other.vector)
				}
				r.expect(all[0].visible())
			}
		})
	}
}

// TestMergeRunsOnlyTheDifference checks the commands of a merge, which WATCH and keyspace
// notifications observe. Adding comes first, so that the key does not disappear in between.
func TestMergeRunsOnlyTheDifference(t *testing.T) {
	all := newRegions(t, 2, "SADD k a b")
	all[0].write("SREM k a")
	all[0].write("SADD k c")
	for _, want := range [][]string{{"SADD k c", "SREM k a"}, nil} {
		if all[1].copyFrom(all[0]); !slices.Equal(all[1].ran, want) {
			t.Errorf("the merge ran %q, want %q", all[1].ran, want)
		}
	}
}

// TestDeletionNeedsNoTombstone checks that a deleted key leaves no metadata, and that an outdated
// copy of the slot still does not bring it back.
func TestDeletionNeedsNoTombstone(t *testing.T) {
	for _, command := range []string{"SET k a", "SADD k a", "HSET k a b", "RPUSH k a"} {
		all := newRegions(t, 2, command)
		all[0].write("DEL k")
		all[0].copyFrom(all[1])
		all[1].copyFrom(all[0])
		for i, r := range all {
			if n := r.ks.HeldInSlot(0); n != 0 {
				t.Errorf("%s: region %d still stores %d keys", command, i, n)
			}
		}
	}
}

func TestLosingValueIsReportedUntilOverwritten(t *testing.T) {
	all := newRegions(t, 2, "SET k x")
	lost := func() (values []string) {
		all[0].slot.Conflicts(func(c pieces.Conflict) { values = append(values, string(c.Value)) })
		return values
	}
	all[0].write("SET k earlier")
	all[0].merge(all[1].write("SET k later"))
	if got := lost(); !slices.Equal(got, []string{"earlier"}) {
		t.Errorf("conflicts: %q, want only the earlier value", got)
	}
	all[0].write("SET k resolved")
	if got := lost(); got != nil {
		t.Errorf("conflicts after overwriting: %q", got)
	}
}

func TestRenewalRestoresExpiredKey(t *testing.T) {
	all := newRegions(t, 2, "SET k v PXAT 5000")
	renewal := all[1].write("PEXPIREAT k 9000")
	if all[0].expire() != nil {
		t.Error("expiry was replicated as a write")
	}
	all[0].expect("none")
	all[0].merge(renewal)
	all[0].expect("string v until 9000")
}

// TestExpiredKeyIsDeletedByOneRegion checks that only the region that set the deadline deletes an
// expired key, and only when no renewal can arrive any more.
func TestExpiredKeyIsDeletedByOneRegion(t *testing.T) {
	all := newRegions(t, 2, "SET k v PXAT 5000")
	deletions := func(r *region, received int64) (records []converge.Deed) {
		others := []converge.Horizon{{Received: received, Contact: received}}
		r.slot.Deletable(others, func(_ int, _ []byte, d converge.Deed) bool {
			records = append(records, d)
			return true
		})
		return records
	}
	all[0].expire()
	all[1].expire()
	if len(deletions(all[0], 4999)) > 0 {
		t.Error("the key is deleted while a renewal can still arrive")
	}
	if len(deletions(all[1], 60_000)) > 0 {
		t.Error("the key is deleted by a region that did not set the deadline")
	}
	d := all[0].commit(deletions(all[0], 60_000)...)
	if d == nil {
		t.Fatal("the key is never deleted")
	}
	all[1].merge(d)
	for i, r := range all {
		if n := r.ks.HeldInSlot(0); n != 0 {
			t.Errorf("region %d still stores %d keys", i, n)
		}
	}
}

func TestParseBodyRejectsInvalidInput(t *testing.T) {
	d := newRegion(t, 0).write("HSET k a 1 b 2")
	for n := 1; n < len(d.body); n++ {
		if _, ok := converge.ParseBody(d.body[:n], d.at, allowAll); ok {
			t.Errorf("accepted the first %d of %d bytes", n, len(d.body))
		}
	}
	if _, ok := converge.ParseBody(d.body, d.at, func(int, []byte, [][]byte) bool { return false }); ok {
		t.Error("accepted a key that the caller does not allow")
	}
}
