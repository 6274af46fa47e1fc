package transport

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/quorate/quorate/test/seeds"
)

// TestPushQueue compares a queue with a plain buffer, and looks whether messages that many have exist once.
func TestPushQueue(t *testing.T) {
	seed := seeds.New(t)
	rnd := rand.New(rand.NewPCG(seed, 0))
	for range 200 {
		var q pushQueue
		var want, got, spare []byte
		for range 300 {
			switch rnd.IntN(10) {
			default:
				b := bytes.Repeat([]byte{byte(rnd.Uint32())}, 1+rnd.IntN([]int{50, 5_000, 70_000}[rnd.IntN(3)]))
				q.add(b)
				want = append(want, b...)
			case 0, 1, 2:
				before := q.size
				b, own := q.take(spare[:0])
				if spare = nil; own {
					spare = b
				}
				if len(b) == 0 && before > 0 {
					t.Fatalf("nothing is taken of %d bytes", before)
				}
				got = append(got, b...)
			case 3:
				got = q.appendTo(got)
			}
			if q.size != len(want)-len(got) {
				t.Fatalf("size %d, want %d", q.size, len(want)-len(got))
			}
		}
		if got = q.appendTo(got); !bytes.Equal(got, want) {
			t.Fatal("the messages come out otherwise than they went in")
		}
	}
	var q pushQueue
	message := make([]byte, 1000)
	if n := testing.AllocsPerRun(1, func() {
		q = pushQueue{pieces: make([][]byte, 0, 20_000)}
		for range 10_000 {
			q.add(message)
		}
	}); n > 30 || cap(q.own) > 2*copiedQueue() || q.size != 10_000_000 {
		t.Errorf("%v allocations, %d own bytes of %d", n, cap(q.own), q.size)
	}
}
