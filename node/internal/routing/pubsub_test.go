package routing

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/test/seeds"
)

func TestSpreadBatches(t *testing.T) {
	t.Parallel()
	seed := seeds.New(t)
	rnd := rand.New(rand.NewPCG(seed, 1))
	ps := NewPubSub(core.NewCore(core.Options{}))
	var got, want []string
	ps.n.Options.OnMessage = func(channel, payload []byte) { got = append(got, string(channel)+"="+string(payload)) }
	q := &spreadTo{}
	var batches [][]byte
	for range 300 {
		channel, payload := make([]byte, rnd.IntN(5)), make([]byte, rnd.IntN(3)*rnd.IntN(80_000))
		q.waiting = appendMessage(q.waiting, channel, payload)
		want = append(want, string(channel)+"="+string(payload))
		if rnd.IntN(4) == 0 {
			for b := ps.spread.cut(q); b != nil; b = ps.spread.cut(q) {
				batches = append(batches, b)
			}
		}
	}
	for b := ps.spread.cut(q); b != nil; b = ps.spread.cut(q) {
		batches = append(batches, b)
	}
	for _, b := range batches {
		for range 1 + rnd.IntN(2) { // The second delivery is a duplicate.
			if _, err := ps.servePublish(t.Context(), "a", bytes.Clone(b)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if len(got) != len(want) {
		t.Fatalf("%d messages, want %d", len(got), len(want))
	}
	for i := range want {
		if got[i] != want[i] {
			t.Fatalf("message %d differs", i)
		}
	}
}

func FuzzServePublish(f *testing.F) {
	f.Add(appendMessage(make([]byte, spreadHead), []byte("channel"), []byte("payload")))
	f.Add([]byte("\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01\xff\xff\xff\xff\xff\xff\xff\xff"))
	f.Fuzz(func(t *testing.T, b []byte) {
		ps := NewPubSub(core.NewCore(core.Options{}))
		ps.n.Options.OnMessage = func(channel, payload []byte) {
			if len(channel)+len(payload) > len(b) {
				t.Error("more was delivered than came")
			}
		}
		ps.servePublish(t.Context(), "a", b)
	})
}
