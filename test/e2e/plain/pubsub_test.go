package plain

import (
	"errors"
	"io"
	"strconv"
	"syscall"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// expectMessage receives one message and compares its payload.
func expectMessage(t *testing.T, conn *wire.Conn, want string) {
	t.Helper()
	r, err := conn.Receive()
	if err != nil || len(r.Elems) == 0 || string(r.Elems[len(r.Elems)-1].Str) != want {
		t.Fatalf("got %q, %v, want the message %q", r.Raw, err, want)
	}
}

// A node that stops answering must not block the others, and its subscribers must notice the gap.
func TestSubscribersOfAStoppedNodeAreDisconnected(t *testing.T) {
	const publish = `redis.call('INCR', KEYS[1]) return redis.call('PUBLISH', 'news', ARGV[1])`
	c := startPlainShards(t, 1)
	primary := e2e.LeaderOf(t, c)
	stopped, healthy := (primary+1)%3, (primary+2)%3
	missing, complete, writer := e2e.DialNode(t, c, stopped), e2e.DialNode(t, c, healthy), e2e.DialNode(t, c, primary)
	e2e.Do(t, missing, "SUBSCRIBE", "news")
	e2e.Do(t, complete, "SUBSCRIBE", "news")
	e2e.Do(t, writer, "EVAL", publish, "1", "n", "first")
	expectMessage(t, missing, "first")
	expectMessage(t, complete, "first")

	e2e.Pause(t, c, stopped)
	const messages = 100
	for i := range messages {
		e2e.Do(t, writer, "EVAL", publish, "1", "n", strconv.Itoa(i))
		expectMessage(t, complete, strconv.Itoa(i))
	}
	e2e.Resume(t, c, stopped)
	for range 1000 { // these follow the gap, so the old subscriber must not get them
		e2e.Do(t, writer, "PUBLISH", "news", "after the gap")
	}

	for i := 0; ; i++ {
		r, err := missing.Receive()
		if errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) {
			break
		}
		if err != nil || len(r.Elems) != 3 || string(r.Elems[2].Str) != strconv.Itoa(i) {
			t.Fatalf("message %d: got %q, %v, want it or a closed connection", i, r.Raw, err)
		}
	}

	e2e.Eventually(t, "a new subscriber at the resumed node gets messages", func() error {
		again := e2e.DialNode(t, c, stopped)
		if _, err := again.Do("SUBSCRIBE", "news"); err != nil {
			return err
		}
		e2e.Do(t, writer, "EVAL", publish, "1", "n", "last")
		_, err := again.Receive()
		return err
	})
}

// Every committed write has exactly one event, in order, even if the primary is killed.
func TestKeyspaceEventsSurviveAFailover(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := startPlainShards(t, 1)
		primary := e2e.LeaderOf(t, c)
		subscriber, writer := e2e.DialNode(t, c, (primary+1)%3), e2e.DialNode(t, c, (primary+2)%3)
		e2e.Do(t, writer, "CONFIG", "SET", "notify-keyspace-events", "E$")
		e2e.Do(t, subscriber, "SUBSCRIBE", "__keyevent@0__:set")

		const keys = 2000
		for i := range keys {
			writer.Send("SET", "key:"+strconv.Itoa(i), "v")
			if i%100 == 99 {
				e2e.Must(t, writer.Flush())
			}
			if i == keys/2 {
				_, err := writer.Receive()
				e2e.Must(t, err)
				e2e.Must(t, c.Kill(primary))
			}
		}
		for range keys - 1 {
			_, err := writer.Receive() // an error reply is fine: EXISTS tells what was written
			e2e.Must(t, err)
		}
		e2e.Do(t, writer, "SET", "last", "v")
		for i := range keys {
			key := "key:" + strconv.Itoa(i)
			if n, _ := e2e.Do(t, writer, "EXISTS", key).Int(); n == 1 {
				expectMessage(t, subscriber, key)
			}
		}
		expectMessage(t, subscriber, "last")
	})
}
