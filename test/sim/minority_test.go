package sim

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/flaky"
)

// mostWait is for how long a client of a node that is cut off waits for an answer.
const mostWait = 1500 * time.Millisecond

// TestMinority: a leader that is cut off from the others answers no read and acknowledges no write. Its clients hear in time that the
// cluster is down, and at once when that has lasted.
func TestMinority(t *testing.T) {
	t.Run("read first", func(t *testing.T) { minority(t, []string{"GET"}, []string{"SET", "new"}) })
	t.Run("write first", func(t *testing.T) { minority(t, []string{"SET", "new"}, []string{"GET"}) })
}

func minority(t *testing.T, first, second []string) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, nil)
		defer c.close()
		n := c.nodeAt(0)
		var key string
		c.wait("the first node leads a group", time.Minute, func() bool {
			for id, g := range n.Groups() {
				m := n.Map()
				// It may lead another node's group as well, for a moment, which it wouldn't get back.
				if mg := m.Groups[id]; mg != nil && mg.Preferred == n.ID() && g.Serving() != 0 && len(m.RangesOf(id)) > 0 && c.served() {
					for i := 0; key == ""; i++ {
						if k := fmt.Sprint("minority:", i); n.Map().Slots[hashslot.Of([]byte(k))] == id {
							key = k
						}
					}
				}
			}
			return key != ""
		})
		if reply, _, err := do(n, "SET", key, "old"); err != nil || reply != "+OK\r\n" {
			t.Fatalf("SET: %q, %v", reply, err)
		}
		c.net.Isolate("n0")
		// ask sends a command and returns for how long it took to be refused.
		ask := func(command []string) time.Duration {
			args := append([]string{command[0], key}, command[1:]...)
			began := time.Now()
			reply, redirected, err := do(n, args...)
			if errors.Is(err, store.ErrNotLeader) { // then a session asks for the leader
				reply, redirected, err = n.Router.Redirect(int(hashslot.Of([]byte(key)))), true, nil
			}
			took := time.Since(began)
			down := redirected && strings.HasPrefix(reply, "CLUSTERDOWN ") || errors.Is(err, store.ErrNoQuorum) || args[0] == "SET" && errors.Is(err, store.ErrUncertain)
			if !down {
				t.Errorf("%v on the side of the minority: %q, %v", args, reply, err)
			}
			t.Logf("%v: %q, %v after %v", args, reply, err, took)
			if took > mostWait {
				flaky.Errorf(t, "%v was refused after %v", args, took)
			}
			return took
		}
		ask(first)
		ask(second)
		ask(first)
		if took := ask(second); took > 10*time.Millisecond {
			flaky.Errorf(t, "after a long time a command was refused after %v", took)
		}
		c.net.Rejoin("n0")
		c.wait("the first node is served again", time.Minute, func() bool {
			_, redirected, err := do(n, "GET", key)
			return err == nil && !redirected
		})
	})
}
