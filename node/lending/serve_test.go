package lending

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/transport/peer"
)

// TestMalformed: whatever another node sends, it gets an answer or an error, and nothing is lent for it.
func TestMalformed(t *testing.T) {
	seed := seeds.New(t)
	synctest.Test(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(seed, 4))
		c := newFake(t, 2, 3)
		a, b := c.nodes[0], c.nodes[1]
		tx := appendTx(nil, fsm.Across{ID: newID(), Node: a.id, Home: 3})
		keys := appendKeys(nil, []fsm.NeededKey{{Key: []byte("c"), Writes: true}, {DB: 3, Key: []byte("x"), NoValue: true}})
		sound := [][]byte{
			append(append(append([]byte{requestWhole, 2}, tx...), 0), keys...),
			append([]byte{requestWhole, 1, 1, 2}, keys...),
			append([]byte{requestWhole}, append(tx, 2)...),
			{requestWhole, 2, 2, 'i', 'd', 1, 0},
			{requestChunked, 7},
			{chunkUpload, 1, 200, 1, 0, 'x'},
		}
		for i := range 3000 {
			req := append([]byte(nil), sound[r.IntN(len(sound))]...)
			for range r.IntN(3) {
				req[r.IntN(len(req))] = byte(r.Uint32())
			}
			if r.IntN(3) == 0 {
				req = req[:r.IntN(len(req)+1)]
			}
			svc := svcLend + byte(i%10)
			_, err := a.mux.Call(context.Background(), b.id, b.name+":17001", svc, req)
			var remote *peer.RemoteError
			if err != nil && !errors.As(err, &remote) {
				t.Fatalf("service %d: %q: %v", svc, req, err)
			}
		}
		if got := run(b.l, "MSET a 1 b 2 c 3"); got != "+OK" {
			t.Errorf("afterwards: %s", got)
		}
		c.settled() // what was lent is asked about
	})
}

// TestTooOld: below the level at which all nodes know of loans, nothing is lent.
func TestTooOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 1, 2)
		m := c.m.Load().Clone()
		m.Level = rules.LendsKeys - 1
		c.m.Store(m)
		if got, want := run(c.nodes[0].l, "MSET a 1 b 2"), "a command with keys in several groups needs feature level 4"; len(got) < len(want) || got[:len(want)] != want {
			t.Error(got)
		}
	})
}

// TestStalledShardDelaysNoOtherWriteBack fills a connection's limit of calls with write-backs for
// one shard. Another shard with the same primary must still get its own.
func TestStalledShardDelaysNoOtherWriteBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const callsPerService = 512
		c := newFake(t, 2, 4)
		l, stalled, healthy := c.nodes[0].l, c.groups[1], c.groups[3]
		stalled.stalled = make(chan struct{})
		var calls sync.WaitGroup
		defer calls.Wait()
		defer close(stalled.stalled)
		for range callsPerService {
			calls.Go(func() {
				if err := l.takeBack(stalled.id, newID(), 1, nil); err != nil {
					t.Errorf("the stalled shard: %v", err)
				}
			})
			synctest.Wait()
		}
		if err := l.takeBack(healthy.id, newID(), 1, nil); err != nil {
			t.Errorf("the healthy shard: %v", err)
		}
	})
}

// TestLimitOfWatches reads from a node that holds as many watches for other nodes as it may. The
// last one that fits is granted, and the next read is refused without leaving a watch behind.
func TestLimitOfWatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFake(t, 2, 2)
		s, held := &c.nodes[1].l.serving, 0
		s.looks = make(map[lookID]heldLook, maxHeld)
		for extra, want := range []string{"*2 $-1 $-1", store.ErrOverloaded.Error()} {
			s.mu.Lock()
			for ; held < maxHeld-1+extra; held++ {
				s.looks[lookID{"other", uint64(held)}] = heldLook{}
			}
			s.mu.Unlock()
			if got := run(c.nodes[0].l, "MGET a b"); got != want {
				t.Errorf("with %d watches: got %s, want %s", held, got, want)
			}
			synctest.Wait()
			if left := len(s.looks) - held + len(c.groups[0].looks) + len(c.groups[1].looks); left != 0 {
				t.Errorf("with %d watches: %d more are left behind", held, left)
			}
		}
	})
}
