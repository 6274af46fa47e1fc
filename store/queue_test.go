package store

import (
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/test/seeds"
)

func sized(bytes int64) *request {
	return &request{unit: &fsm.Unit{}, bytes: bytes, done: make(chan error, 1)}
}

// queueOf returns a queue with a limit of 6,400 bytes, after pushing reqs.
func queueOf(t *testing.T, reqs ...*request) *queue {
	q := &queue{}
	q.init(6400, func() bool { return false })
	for _, r := range reqs {
		must(t, q.push(r))
	}
	return q
}

func takeOne(q *queue) []*request {
	got, _ := q.take(1, func(int) int { return 1 }, 0)
	return got
}

func TestFullQueueDelaysWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reqs := []*request{sized(4000), sized(9000), sized(1000), sized(60), sized(60), sized(5000)}
		reqs[5].position = &queuePosition{always: true}
		q := queueOf(t, reqs...)
		// Only the first small request and the one that releases a lock may overtake.
		for _, want := range []int{0, 3, 5, 1, 2, 4} {
			time.Sleep(4 * time.Second)
			if got := slices.Index(reqs, takeOne(q)[0]); got != want {
				t.Fatalf("took request %d, want %d", got, want)
			}
		}
	})
}

func TestStalledQueueRefusesWriters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late := sized(4000)
		q := queueOf(t, sized(4000), late)
		if waited, next := <-late.done, q.push(sized(4000)); waited != ErrOverloaded || next != ErrOverloaded {
			t.Fatalf("got %v and %v", waited, next)
		}
		takeOne(q)
		for _, end := range []func(){func() { q.refuse(ErrClosed) }, q.close} {
			must(t, q.push(sized(4000)))
			must(t, q.push(late))
			if end(); <-late.done != ErrClosed {
				t.Error("the request has waited until its timeout")
			}
		}
	})
}

func TestClosedQueueKnowsPartialBatch(t *testing.T) {
	q, r := queueOf(t), sized(10)
	r.from = 1
	q.putBack([]*request{r})
	q.close()
	if takeOne(q); <-r.done != ErrUncertain {
		t.Error("a partly executed batch is reported as not executed")
	}
}

// TestQueueAccountsForRequests pushes, takes and returns random requests, also after the queue has
// closed. It must know the size of those that wait, and answer all that it has kept.
func TestQueueAccountsForRequests(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 1))
	synctest.Test(t, func(t *testing.T) {
		for range 50 {
			q := queueOf(t)
			var accepted, taken []*request
			for range 30 {
				switch n := r.IntN(4); {
				case n == 0 && len(q.waiting) > 0:
					taken = append(taken, takeOne(q)...)
				case n == 1:
					q.putBack(taken)
					taken = nil
				default:
					accepted = append(accepted, sized(1+r.Int64N(3000)))
					must(t, q.push(accepted[len(accepted)-1]))
				}
				var bytes int64
				for _, w := range q.waiting {
					bytes += w.bytes
				}
				if q.bytes != bytes {
					t.Fatalf("the queue counts %d bytes, and holds %d", q.bytes, bytes)
				}
			}
			q.close()
			takeOne(q)
			q.putBack(taken)
			for i, w := range accepted {
				if len(w.done) == 0 || <-w.done != ErrClosed {
					t.Fatalf("request %d was not refused", i)
				}
			}
		}
	})
}
