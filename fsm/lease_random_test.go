package fsm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm/internal/lease"
	"github.com/quorate/quorate/test/seeds"
)

// describeLeases returns what replicas must agree on about leases.
func describeLeases(m *Machine) (lines []string) {
	for r := range m.leases.index.All() {
		lines = append(lines, fmt.Sprint(r.Key, r.Mark, r.Running()))
	}
	slices.Sort(lines)
	return append(lines, m.leases.clock.format())
}

// leaseOp draws a command. It may instead acquire one of the command's keys, or fence the command
// with a lease that m has.
func leaseOp(g *generator, m *Machine) Op {
	op := g.op()
	if !op.Cmd.ArityOK(len(op.Args)) {
		return op
	}
	keys, _ := op.Cmd.AppendKeys(nil, op.Args)
	if len(keys) > 0 && g.r.IntN(8) == 0 {
		acquire := opOf("LEASE ACQUIRE key 1 500", op.DB)
		acquire.Args[2] = op.Args[keys[0]]
		return acquire
	}
	marked := m.Leases().keysIn(op.DB)
	if len(marked) == 0 || g.r.IntN(2) == 0 {
		return op
	}
	key := []byte(marked[g.r.IntN(len(marked))].Name)
	fence := opOf(fmt.Sprint("FENCE key ", m.Leases().mark(op.DB, key).Token, " ATTACH"), op.DB)
	fence.Args = append(fence.Args, op.Args...)
	fence.Args[1] = key
	return fence
}

// TestLeasesAmongRandomCommands checks that no command leaves a stale mark or an orphan, and that a
// restored replica, a secondary region, RDB files and the feed all stay consistent.
func TestLeasesAmongRandomCommands(t *testing.T) {
	g := newGenerator(rand.New(rand.NewPCG(seeds.New(t), 1)))
	g.clustered, g.oneTag = true, true
	x := newTwoRegions(t)
	p, replica := x.home, newPair(t, Options{})
	replica.level = p.level
	p.leader.Record(true, -1)
	attached := 0
	for i := range 3000 {
		op := leaseOp(g, p.leader)
		if op.Cmd.Name == "SWAPDB" { // Regions do not allow it.
			continue
		}
		p.now, g.now = p.now+1, p.now+1
		p.apply(100, LeaseClockReading(1, int64(10*i)), op)
		l := p.leader.Leases()
		for r := range l.index.All() {
			if l.entry(r.Key) == nil || l.mark(r.DB, []byte(r.Name)) != r.Mark {
				t.Fatalf("after %q, the mark of %v is stale", op.Args, r.Key)
			}
		}
		if orphans := l.index.Orphans(func(lease.Key) bool { return true }); orphans != nil {
			t.Fatalf("after %q, %v have no lease", op.Args, orphans)
		}
		_, n := l.Counts()
		attached += n
		replayEffects(t, replica.leader, p.leader)
		x.mergeAll(x.takePieces(x.pieces()...))
		if i%100 != 0 {
			continue
		}
		p.compare()
		restored := restore(t, snapshot(t, p.follower))
		restored.TakeOver(p.follower)
		p.follower = restored
		if here, there := l.index.Len(), x.copy.leader.leases.index.Len(); here != there {
			t.Fatalf("%d marks, but %d in the secondary region", here, there)
		}
		file := restore(t, fileOf(t, p.leader, File{Now: p.now}))
		if want := p.leader.ks.Len() - l.index.Len(); file.ks.Len() != want {
			t.Fatalf("the file has %d keys, want %d", file.ks.Len(), want)
		}
		if a, b := contents(t, file, p.now), contents(t, replica.leader, p.now); a != b {
			t.Fatalf("only in the file:\n%s\nonly in the feed:\n%s", linesOnlyIn(a, b), linesOnlyIn(b, a))
		}
	}
	if attached == 0 || p.leader.Stats.LeasesExpired.Load() == 0 {
		t.Error("the commands attached no key, or no lease expired")
	}
}

// replayEffects applies the latest effects of source to replica.
func replayEffects(t *testing.T, replica, source *Machine) {
	entry := AppendHeader(nil, Header{Rules: source.level, Time: scriptTime})
	if err := replica.Apply(replica.Index()+1, append(entry, source.TakeEffects().Commands...), nil); err != nil {
		t.Fatal(err)
	}
	source.Record(true, -1)
}
