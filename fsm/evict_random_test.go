package fsm

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// TestEvictionAmongRandomChanges keeps one evictor while keys are read, replaced, locked and leased,
// and the policy changes, so that its pool has outdated candidates. An eviction must name only keys
// that may go, each once, and no more or fewer than needed.
func TestEvictionAmongRandomChanges(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	p, v, l := newPair(t, Options{}), NewEvictor(r.Uint64()), MemoryLimit{LogFactor: 1, DecayTime: 1}
	p.capture(smallCapture)
	commands := []string{"SET @ value", "SET @ v EX 9000", "SET @ v EX 8000", "SETRANGE @ 900 v", "PERSIST @", "DEL @", "GET @"}
	var served SlotSet
	served.Add(0, hashslot.Count-1)
	foreign := func(key string) bool { return !served.Has(hashslot.Of([]byte(key))) }
	for round := range 1500 {
		if p.now += 1000; round == 1000 { // These keys remain, but their slots have another owner.
			for i := range 10 {
				p.doWords(fmt.Sprintf("SET n%d v EX 9000", i))
				served.Remove(hashslot.Of(fmt.Append(nil, "n", i)))
			}
			p.apply(0, Own(&served, 1)...)
		}
		for range r.IntN(40) {
			p.apply(0, opOf(strings.ReplaceAll(commands[r.IntN(len(commands))], "@", fmt.Sprint("n", r.IntN(60))), r.IntN(2)))
		}
		if round%100 == 50 {
			p.apply(0, LeaseClockReading(1, 0), opOf(fmt.Sprintf("LEASE ACQUIRE lease%d me 1000", round), 0))
		}
		if round%10 == 0 {
			l.Policy, l.Samples = Policy(r.IntN(len(policyNames))), r.IntN(10)
		}
		tx, locked := txOf(round), map[watchedKey]bool{}
		var locks []NeededKey
		for range 1 + r.IntN(20) {
			k := watchedKey{r.IntN(2), fmt.Sprint("n", r.IntN(60))}
			if !foreign(k.key) {
				locks, locked[k] = append(locks, needed(k.db, true, k.key)...), true
			}
		}
		p.apply(math.MaxInt16, Lend(&tx, locks, nil))

		costs := map[watchedKey]int64{} // Of the keys that may be evicted.
		candidates := 0                 // This includes those in other slots.
		for db := range 2 {
			p.leader.ks.DB(db).Scan(0, math.MaxInt, func(e *keyspace.Entry) {
				k := watchedKey{db, strings.Clone(e.Key())}
				if k.key[0] == 'n' && !locked[k] && l.Policy != NoEviction && (!l.Policy.volatile() || e.ExpireAt() != 0) {
					if candidates++; !foreign(k.key) {
						costs[k] = e.Cost()
					}
				}
			})
		}
		if got := p.leader.Candidates(l.Policy); got != candidates || p.leader.CanEvict(&l) != (got > 0) {
			t.Fatalf("round %d: %v has %d candidates, want %d", round, l.Policy, got, candidates)
		}
		need, growth := r.Int64N(1<<r.IntN(16))-1, r.Int64N(1000)
		l.Max, l.Tenacity = p.leader.Used()+growth-need, min(r.IntN(5), 1)
		e := v.Evict(p.leader, &l, growth, p.now)

		var named, denials int
		var freed, largest int64
		for _, op := range e.Ops {
			if op.Cmd != evictCommand {
				denials++
				continue
			}
			for _, key := range op.Args[1:] {
				k := watchedKey{op.DB, string(key)}
				if costs[k] == 0 {
					t.Fatalf("round %d: %v evicts %v, which is missing, protected or named twice", round, l.Policy, k)
				}
				named, freed, largest = named+1, freed+costs[k], max(largest, costs[k])
				delete(costs, k)
			}
		}
		short := freed < need && (len(costs) > 0 || named < candidates && (e.Gradual || named == l.KeysPerEntry()))
		before := p.leader.ks.Len()
		p.apply(0, e.Ops...)
		for rule, holds := range map[string]bool{
			"count its keys":                    e.Keys == named && p.leader.ks.Len() == before-named,
			"fit into an entry":                 named <= l.KeysPerEntry(),
			"stop once it has enough":           named == 0 || freed-largest < need,
			"continue while it can":             !short || e.Gradual || named == l.KeysPerEntry(),
			"report that more must follow":      e.Short == short && !e.Left,
			"deny writes only as a last resort": (denials == 1) == (freed < need && !short),
		} {
			if !holds {
				t.Fatalf("round %d: %v must %s, but frees %d of %d bytes with %+v", round, l.Policy, rule, freed, need, e)
			}
		}
		p.apply(0, TakeBack(tx.ID, 0, nil))
	}
	// A key may have become protected since it was chosen.
	before := p.leader.ks.Len()
	if p.apply(0, Op{Cmd: evictCommand, Slot: -1, Args: arguments("DEL n0 lease50 s")}); p.leader.ks.Len() != before {
		t.Error("a foreign key, a lease or the stream of a capture was evicted")
	}
	p.compare()
}
