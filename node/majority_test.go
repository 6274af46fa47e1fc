package node

import (
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

// TestLogsWhatItWaitsFor starts one node of three, of a cluster that is to be formed and of one that exists:
// the log says once what is missing, and when that is over.
func TestLogsWhatItWaitsFor(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		said := make(chan string, 1000)
		c := startClusterWith(t, 3, func(i int, o *Options) {
			o.NodeTimeout = 300 * time.Millisecond
			if i == 0 {
				o.Logger = hclog.New(&hclog.LoggerOptions{Level: hclog.Info, Output: lines(said)})
			}
		})
		heard := func() (all string) {
			for {
				select {
				case line := <-said:
					all += line
				default:
					return all
				}
			}
		}
		const waits, over = "waiting for other nodes: ", "a majority of the cluster's nodes is reachable: "
		c.wait("the cluster serves", c.serves)
		c.stop(1)
		c.stop(2)
		c.stop(0)
		heard()
		c.start(0)
		log := ""
		c.wait("it says what it waits for", func() bool { log += heard(); return strings.Contains(log, waits) })
		time.Sleep(3 * time.Second)                 // longer than it would count as loading
		_, log, _ = strings.Cut(log+heard(), waits) // before it, files may have taken long to load
		if strings.Contains(log, waits) || strings.Contains(log, "loading") || strings.Contains(log, over) ||
			!strings.Contains(log, c.opts[1].Self.PeerAddr()) || !strings.Contains(log, c.opts[2].Self.PeerAddr()) {
			t.Error(log)
		}
		c.start(1)
		c.wait("it says that this is over", func() bool { return strings.Contains(heard(), over) })

		c.stop(0)
		heard()
		fresh := c.opts[0]
		fresh.Dir, fresh.InitialNodes = t.TempDir(), []Address{fresh.Self, {Host: "127.0.0.1", Port: 7, PeerPort: freePort(t)}, {Host: "127.0.0.1", Port: 8, PeerPort: freePort(t)}}
		n, err := Open(fresh)
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		log = ""
		const reason = "no answer from 127.0.0.1:7, 127.0.0.1:8: " // A busy node first logs another.
		c.wait("it says what it needs to form a cluster", func() bool {
			log += heard()
			return strings.Contains(log, reason)
		})
		c.wait("its status gives the same reason", func() bool {
			return strings.Contains(n.Placement.Redundancy().Reason, reason)
		})
		time.Sleep(time.Second)
		if log += heard(); strings.Count(log, reason) != 1 {
			t.Error(log)
		}
	})
}
