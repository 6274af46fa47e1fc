package regions

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// primaryLife is the incarnation of the region that writes in these tests.
var primaryLife = stamp.LifeOf(0, 1)

// secondary is a secondary region with one in-memory shard, which receives a stream from each of
// two shards of the primary region. The test delivers the deltas, on a simulated clock.
type secondary struct {
	Server // nil: only Groups is called
	loadingShards

	t       *testing.T
	shard   *store.Group
	streams []*stream
	stop    func()                 // ends the release loop
	newest  map[uint16]stamp.Stamp // of each slot in the primary region
}

func (s *secondary) Groups() transport.Group { return s }

func (s *secondary) Do(u *fsm.Unit) error { return s.shard.Do(u) }

// noPeers is the transport of a Raft group with one member.
type noPeers struct{ *raft.InmemTransport }

func (noPeers) SetHeartbeats(func(uint64, raft.ServerID) (uint64, bool)) {}

func (noPeers) AskStatus(_ raft.ServerID, _ raft.ServerAddress, _ time.Duration, answer func(store.Status, error)) {
	answer(store.Status{}, store.ErrNoQuorum)
}

// openShard returns a shard that is ready for writes.
func openShard(t *testing.T) *store.Group {
	id, mem := strings.Repeat("a", 40), raft.NewInmemStore()
	addr, network := raft.NewInmemTransport("")
	files := &store.Files{Log: mem, Stable: mem, Snapshots: raft.NewInmemSnapshotStore(), Close: func() error { return nil }}
	g, err := store.OpenGroup(store.GroupOptions{
		Machine:       fsm.Options{Databases: 1},
		Level:         func() rules.Level { return rules.Newest },
		SnapshotBytes: 1 << 40,
		Replica: store.ReplicaOptions{
			Group: 1, NodeID: id, Transport: noPeers{network}, Logger: hclog.NewNullLogger(), Files: files,
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	})
	if err := g.Bootstrap([]raft.Server{{ID: raft.ServerID(id), Address: addr}}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(10 * time.Second) // simulated time for the election
	return g
}

// withSecondary runs a test against a new secondary region whose release loop is running.
func withSecondary(t *testing.T, test func(*testing.T, *secondary)) {
	synctest.Test(t, func(t *testing.T) {
		s := &secondary{t: t, shard: openShard(t), newest: map[uint16]stamp.Stamp{}}
		standing := fsm.Standing{Epoch: 1, Since: 1, View: 1, Life: stamp.LifeOf(1, 1), Base: stamp.First(primaryLife)}
		if err := s.shard.Propose(&fsm.Unit{Ops: []fsm.Op{fsm.Stand(standing)}}); err != nil {
			t.Fatal(err)
		}
		f := &fetcher{
			state: &state{standing: standing}, g: s.shard, slots: pieces.AllSlots(),
			opt:      Options{Server: s, Logger: hclog.NewNullLogger()},
			progress: &progress{g: s.shard, view: standing.View, sources: 1},
			buffer:   newReorderBuffer(s.shard, standing.View, 0, &droppedDeltas{}),
		}
		for _, q := range f.buffer.begin(primaryLife, 2) {
			s.streams = append(s.streams, &stream{fetcher: f, shared: f.slots, queue: q})
		}
		ctx, stop := context.WithCancel(t.Context())
		s.stop = stop
		go f.release(ctx) // Ends with the test; synctest waits for it.
		test(t, s)
	})
}

// set returns the delta of the primary region's next write to a key.
func (s *secondary) set(key, value string, transactions ...pieces.Bond) pieces.Piece {
	slot := hashslot.Of([]byte(key))
	before := max(s.newest[slot], stamp.First(primaryLife))
	s.newest[slot] = stamp.Next(1000, before, primaryLife)
	return pieces.Piece{
		Slot: slot, Before: before, Stamp: s.newest[slot], Writes: 1, Bonds: transactions,
		Body: pieces.AppendCommand(nil, 0, []byte("SET"), []byte(key), []byte(value)),
	}
}

// receive delivers deltas on a stream, and gives the release loop time to act on them.
func (s *secondary) receive(stream int, deltas ...pieces.Piece) {
	s.t.Helper()
	if err := s.streams[stream].receiveDeltas(s.t.Context(), &pieces.Answer{Pieces: deltas}); err != nil {
		s.t.Fatal(err)
	}
	time.Sleep(2 * lateAfter)
	synctest.Wait()
}

// expect checks the values of keys. "a=1 b=" means that a is 1 and b does not exist.
func (s *secondary) expect(values string) {
	s.t.Helper()
	for pair := range strings.FieldsSeq(values) {
		key, want, _ := strings.Cut(pair, "=")
		got, err := runOne(s, operation("GETRANGE "+key+" 0 -1"))
		if err != nil || string(got) != want {
			s.t.Errorf("%s is %q (error: %v), want %q", key, got, err, want)
		}
	}
}

// expectCopyOf checks that the first stream will fetch the whole slot of a key, and no other slot.
func (s *secondary) expectCopyOf(key string) {
	s.t.Helper()
	got, want := slices.Collect(s.streams[0].needsCopy.All()), []uint16{hashslot.Of([]byte(key))}
	if !slices.Equal(got, want) {
		s.t.Errorf("slots to copy: %v, want %v", got, want)
	}
}

// TestTransactionIsHeldUntilComplete checks that an incomplete transaction holds back its own deltas
// and later ones of the same slots, but not those of other slots.
func TestTransactionIsHeldUntilComplete(t *testing.T) {
	withSecondary(t, func(_ *testing.T, s *secondary) {
		tx := pieces.Bond{ID: 1, Parts: 3}
		s.receive(0, s.set("a", "1", tx), s.set("other", "1"))
		s.receive(0, s.set("{a}later", "1"))
		s.receive(1, s.set("b", "1", tx))
		s.expect("a= b= c= {a}later= other=1")
		s.receive(1, s.set("c", "1", tx))
		s.expect("a=1 b=1 c=1 {a}later=1")
	})
}

// TestCrossedTransactions covers two transactions that have opposite orders in two slots. Neither
// can be applied without the other.
func TestCrossedTransactions(t *testing.T) {
	withSecondary(t, func(_ *testing.T, s *secondary) {
		x, y := pieces.Bond{ID: 1, Parts: 2}, pieces.Bond{ID: 2, Parts: 2}
		s.receive(0, s.set("a", "x", x), s.set("a", "y", y))
		s.receive(1, s.set("b", "y", y))
		s.expect("a= b=")
		s.receive(1, s.set("b", "x", x))
		s.expect("a=y b=x")
	})
}

func TestRepeatedDeltaIsIgnored(t *testing.T) {
	withSecondary(t, func(_ *testing.T, s *secondary) {
		first := s.set("a", "1")
		s.receive(0, first, s.set("a", "2"))
		s.receive(0, first)
		s.expect("a=2")
	})
}

func TestGapRequiresSlotCopy(t *testing.T) {
	withSecondary(t, func(_ *testing.T, s *secondary) {
		s.set("a", "never delivered")
		s.receive(0, s.set("a", "2"), s.set("b", "1"))
		s.expect("a= b=1")
		s.expectCopyOf("a")
	})
}

// TestProgressWaitsForHeldDeltas checks that a stream reports a position only after the deltas
// before it have been applied. Session tokens depend on this.
func TestProgressWaitsForHeldDeltas(t *testing.T) {
	withSecondary(t, func(t *testing.T, s *secondary) {
		tx, reports := pieces.Bond{ID: 1, Parts: 2}, make(chan struct{}, 2)
		s.receive(0, s.set("a", "1", tx))
		s.streams[0].buffer.afterApplied(s.streams[0].queue, func() { reports <- struct{}{} })
		if len(reports) != 0 {
			t.Error("progress was reported while a delta was held")
		}
		s.receive(1, s.set("b", "1", tx))
		if len(reports) != 1 {
			t.Errorf("progress was reported %d times, want once", len(reports))
		}
	})
}

// TestHeldDeltaTimesOut checks that a delta that waits too long is replaced by a copy of its slot,
// and does not count as progress.
func TestHeldDeltaTimesOut(t *testing.T) {
	withSecondary(t, func(t *testing.T, s *secondary) {
		s.receive(0, s.set("a", "1", pieces.Bond{ID: 1, Parts: 2}))
		s.streams[0].buffer.afterApplied(s.streams[0].queue, func() { t.Error("a dropped delta counted as progress") })
		time.Sleep(maxHold)
		s.receive(0)
		s.expect("a=")
		s.expectCopyOf("a")
	})
}

// TestReleaseWhenNoPartCanArrive covers a transaction whose other part came in a slot copy. The held
// part is released, but only after every stream has shown that it has nothing more to deliver.
func TestReleaseWhenNoPartCanArrive(t *testing.T) {
	withSecondary(t, func(_ *testing.T, s *secondary) {
		answer := func(second pieces.Answer) {
			for range 5 {
				for i, a := range []pieces.Answer{{Index: 9}, second} {
					_, round := s.streams[i].buffer.load(s.streams[i].queue)
					s.streams[i].advanceRound(round, &a)
					s.receive(i)
				}
			}
		}
		s.receive(0, s.set("a", "1", pieces.Bond{ID: 1, Parts: 2}))
		answer(pieces.Answer{Index: 9, More: true})
		s.expect("a=")
		answer(pieces.Answer{Index: 9, Loan: 8}) // a locked key gets its delta when it is unlocked
		s.expect("a=")
		answer(pieces.Answer{Index: 10})
		s.expect("a=1")
	})
}

// finishRounds has both streams catch up with their source n times.
func (s *secondary) finishRounds(n int) {
	for range n {
		for i, stream := range s.streams {
			_, round := stream.buffer.load(stream.queue)
			stream.advanceRound(round, &pieces.Answer{Index: 9})
			s.receive(i)
		}
	}
}

// TestStallIsNotStarvation covers a complete transaction behind one whose other part has already
// been applied, as after a failover. However long replication has stalled, it must stay whole.
func TestStallIsNotStarvation(t *testing.T) {
	withSecondary(t, func(_ *testing.T, s *secondary) {
		applied, transfer := pieces.Bond{ID: 1, Parts: 2}, pieces.Bond{ID: 2, Parts: 2}
		s.receive(0, s.set("a", "1", transfer))
		s.finishRounds(1)
		time.Sleep(2 * starvationTimeout)
		s.receive(1, s.set("{b}x", "1", applied), s.set("b", "1", transfer))
		s.finishRounds(2)
		s.expect("a= b=")
		s.finishRounds(2)
		s.expect("a=1 b=1")
	})
}

// TestStarvedTransactionIsReleased covers a chain of transactions whose newest is always incomplete.
func TestStarvedTransactionIsReleased(t *testing.T) {
	withSecondary(t, func(_ *testing.T, s *secondary) {
		tx := pieces.Bond{ID: 1, Parts: 2}
		s.receive(0, s.set("a", "1", tx))
		overlap := func(d time.Duration) {
			for began := time.Now(); time.Since(began) < d; tx.ID++ {
				s.receive(1, s.set("b", "1", tx, pieces.Bond{ID: tx.ID + 1, Parts: 2}))
				s.finishRounds(1)
			}
		}
		overlap(starvationTimeout - time.Second)
		s.expect("a=")
		overlap(starvationTimeout)
		s.expect("a=1")
	})
}

// TestStoppedFetcherReportsNoRounds covers a node that becomes a shard's primary again. Its earlier
// rounds would tell other shards that no more parts can arrive, before it has fetched any.
func TestStoppedFetcherReportsNoRounds(t *testing.T) {
	withSecondary(t, func(t *testing.T, s *secondary) {
		s.finishRounds(1)
		s.stop()
		synctest.Wait()
		s.streams[0].buffer.end(s.streams[0].queue)
		g, err := releaser{fetcher: s.streams[0].fetcher}.gather(t.Context(), true)
		if err != nil || len(g.rounds[0]) > 0 {
			t.Errorf("rounds: %v, error: %v", g.rounds, err)
		}
	})
}

// TestStallAfterBriefWaitIsNotStarvation covers a transaction that waits behind an incomplete one
// just before a stall, and behind another just after it.
func TestStallAfterBriefWaitIsNotStarvation(t *testing.T) {
	withSecondary(t, func(_ *testing.T, s *secondary) {
		tx := pieces.Bond{ID: 1, Parts: 2}
		s.receive(0, s.set("a", "1", tx))
		for _, stall := range []time.Duration{2 * starvationTimeout, 0} {
			for range 4 {
				s.receive(1, s.set("b", "1", tx, pieces.Bond{ID: tx.ID + 1, Parts: 2}))
				s.finishRounds(1)
				tx.ID++
			}
			time.Sleep(stall)
		}
		s.expect("a= b=")
		s.receive(1, s.set("b", "1", tx))
		s.expect("a=1 b=1")
	})
}
