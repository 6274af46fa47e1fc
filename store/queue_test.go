package store

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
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
