package lending

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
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
