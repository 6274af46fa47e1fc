package plain

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// TestFailoverKeepsMessagesOfTransactions stores and announces results as Celery does, while a primary is
// killed. A subscriber of a surviving node must get each announcement once.
func TestFailoverKeepsMessagesOfTransactions(t *testing.T) {
	for round, shards := range []int{1, 1, 4, 4} {
		t.Run(fmt.Sprintf("round %d with %d shards", round, shards), func(t *testing.T) {
			simulation.Run(t, func(t *testing.T) {
				c := startShards(t, 3, shards)
				victim := e2e.LeaderOf(t, c)
				subscriber := e2e.Dial(t, c.Addr((victim+1+round%2)%3), time.Minute)
				e2e.Do(t, subscriber, "SUBSCRIBE", "results")
				sent, steps := make([]int, 12), []func(*wire.Conn) error{}
				for i := range sent {
					steps = append(steps, func(conn *wire.Conn) error { sent[i]++; return announce(conn, i, sent[i]) })
				}
				survivor := c.Addr((victim + 1) % 3)
				advance, stop := repeat(t, survivor, steps)
				advance()
				e2e.Must(t, c.Kill(victim))
				advance()
				e2e.Must(t, stop())
				e2e.Text(t, survivor, "PUBLISH", "results", "end")
				if heard := announcements(t, subscriber, len(sent)); !slices.Equal(heard, sent) {
					t.Errorf("the subscriber has heard %v of %v messages", heard, sent)
				}
			})
		})
	}
}

// announce runs transaction n of a worker. The workers differ in their shards, and in the place of PUBLISH.
func announce(conn *wire.Conn, worker, n int) error {
	publish, set := fmt.Sprintf("PUBLISH results %d:%d", worker, n), fmt.Sprintf("SET {%c}result %d", 'a'+worker%4, n)
	body := [][]string{{set, publish, "PING"}, {"GET {b}result", publish, set}, {publish, set, "INCR {c}results"}}[worker%3]
	replies, err := sendAll(conn, "MULTI", body[0], body[1], body[2], "EXEC")
	if err != nil {
		return err
	}
	return replyError(replies[4])
}

// announcements reads the messages before "end", and returns the last one of each worker. They must have no gap.
func announcements(t *testing.T, subscriber *wire.Conn, workers int) []int {
	heard := make([]int, workers)
	for {
		r, err := subscriber.Receive()
		e2e.Must(t, err)
		var worker, n int
		if _, err := fmt.Sscanf(flat(r), "message results %d:%d", &worker, &n); err != nil {
			return heard
		}
		if n != heard[worker]+1 {
			t.Errorf("message %d of worker %d follows message %d", n, worker, heard[worker])
		}
		heard[worker] = n
	}
}
