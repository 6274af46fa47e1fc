package regions

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/test/simulation"
)

// TestOwnWritesBesideKeyPattern reads a pending write together with a key whose primary region is
// the client's own. That key must not exempt the other one from the check for pending writes.
func TestOwnWritesBesideKeyPattern(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		const pending = "-TRYAGAIN This region has not yet received"
		eu, us := pair(t, 1, 1)
		us.await("REGIONS HOME lock:* us", "OK")
		us.await("SET lock:1 mine", "OK")
		c := us.client(0)
		c.must("SET k old", "OK")

		eu.gate.stalled.Store(true)
		c.must("SET k new", "OK", "GET lock:1", "mine", "MGET lock:1 k", pending)
		c.Send("GET", "lock:1")
		c.send("GET k")
		if first, second := c.receive(), c.receive(); first != "mine" || !strings.HasPrefix(second, pending) {
			t.Errorf("the pipeline gets %q and %q", first, second)
		}

		eu.gate.stalled.Store(false)
		eu.gate.drop()
		us.await("MGET lock:1 k", "[mine new]")
	})
}

// TestPipelinedKeysSeesLocalWrite pipelines a read of all keys with a write that is forwarded. The
// primary region of the database has not received the client's write to a local key yet.
func TestPipelinedKeysSeesLocalWrite(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		us.await("REGIONS HOME lock:* us", "OK")
		us.await("SET lock:1 mine", "OK")
		eu.await("DBSIZE", "1")

		us.gate.stalled.Store(true)
		c := us.client(0)
		c.must("DEL lock:1", "1")
		c.Send("SET", "k", "v")
		c.send("KEYS *")
		// KEYS fails if the forwarded write is slow to be replicated back.
		if first, second := c.receive(), c.receive(); first != "OK" || second != "[k]" && !strings.HasPrefix(second, "-TRYAGAIN") {
			t.Errorf("the pipeline gets %q and %q", first, second)
		}
	})
}

// TestPendingWriteSparesKeyWithPattern reads a key in its own primary region, while a write to
// another key of its slot is pending. That read cannot miss the write.
func TestPendingWriteSparesKeyWithPattern(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		eu, us := pair(t, 1, 1)
		us.await("REGIONS HOME lock:* us", "OK")
		us.await("SET lock:{a} mine", "OK")
		us.await("SET data:{a} old", "OK")

		eu.gate.stalled.Store(true)
		us.client(0).must("SET data:{a} new", "OK", "GET lock:{a}", "mine", "GET data:{a}", "-TRYAGAIN")
	})
}

// TestReadBeforeForwardedBlockingPop pipelines a local read with a pop that must run in the primary
// region. A blocking command is forwarded alone, and that region refuses a batch without its keys.
func TestReadBeforeForwardedBlockingPop(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		_, us := pair(t, 1, 1)
		us.await("REGIONS HOME lock:* us", "OK")
		us.await("RPUSH queue job", "1")
		us.await("LLEN queue", "1")
		c := us.client(0)
		c.Send("LLEN", "queue")
		c.send("BLPOP queue 0")
		if first, second := c.receive(), c.receive(); first != "1" || second != "[queue job]" {
			t.Errorf("the pipeline gets %q and %q", first, second)
		}
	})
}
