package node

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots/hashslot"
)

// slotOf returns a slot that a group serves by a node's map.
func slotOf(n *Node, group uint32) int { return n.Map().RangesOf(group)[0].First }

// TestGroupWithoutMajority: two of five nodes are gone, and with them the majority of some groups. Each other node says so once, with the
// way out, clients of these slots hear which nodes are missing, and the other slots are served.
func TestGroupWithoutMajority(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		said := make(chan string, 1000)
		c := startClusterWith(t, 5, func(i int, o *Options) {
			stays(i, o)
			// With a shorter timeout, a stall of the test process marks running nodes as failed, and
			// the nodes rightly log a second loss of the majority.
			o.NodeTimeout = 2 * time.Second
			if i == 2 || i == 3 {
				o.Logger = hclog.New(&hclog.LoggerOptions{Name: fmt.Sprint("n", i), Level: hclog.Info, Output: lines(said)})
			}
		})
		log := ""
		heard := func(what string, times int) func() bool {
			return func() bool {
				for {
					select {
					case line := <-said:
						log += line
					default:
						return strings.Count(log, what) >= times
					}
				}
			}
		}
		c.wait("all slots served", c.serves)
		lost, kept := c.groupOn(0, 1), c.groupOn(2, 3)
		addrs := []string{c.opts[0].Self.Addr(), c.opts[1].Self.Addr()}
		for len(said) > 0 { // Only the outage below counts.
			<-said
		}
		c.stop(0)
		c.stop(1)
		const warning, over = "shards have lost their majority", "shards have regained their majority"
		c.wait("two nodes say what is missing", heard(warning, 2))
		for _, want := range append(addrs, "quorate cluster recover", fmt.Sprint(lost)) {
			if !strings.Contains(log, want) {
				t.Errorf("the log lacks %q:\n%s", want, log)
			}
		}
		var clients sync.WaitGroup
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		for _, n := range c.nodes[2:] {
			clients.Go(func() {
				var reply string
				if !core.Poll(ctx, func() bool { // the first one waits for an election, or until the leader that is left misses the others
					_, reply = n.Router.Route(slotOf(n, lost))
					for _, other := range c.nodes[2:] { // which then says it itself
						if self := other.Self(); reply == fmt.Sprintf("MOVED %d %s", slotOf(n, lost), self.Addr()) {
							_, reply = other.Router.Route(slotOf(n, lost))
						}
					}
					return strings.HasPrefix(reply, "CLUSTERDOWN The cluster is down: ") && strings.Contains(reply, addrs[0]) && strings.Contains(reply, addrs[1])
				}) {
					t.Errorf("clients hear %q", reply)
				}
			})
		}
		clients.Wait()
		c.wait("other slots are served", func() bool { g, _ := c.nodes[c.leads(kept)].Router.Route(slotOf(c.nodes[2], kept)); return g != nil })

		c.start(0)
		c.start(1)
		c.wait("they say that this is over", heard(over, 2))
		reported := map[string]int{} // by node and group
		for _, line := range regexp.MustCompile(`(n\d): `+warning+`.* groups=\[([\d, ]+)\]`).FindAllStringSubmatch(log, -1) {
			for group := range strings.SplitSeq(line[2], ", ") {
				reported[line[1]+" group "+group]++
			}
		}
		for what, times := range reported {
			if times != 1 {
				t.Errorf("%s: said %d times:\n%s", what, times, log)
			}
		}
		if len(reported) < 2 {
			t.Errorf("it wasn't said:\n%s", log)
		}
		c.wait("all slots served again", func() bool { _, served := c.nodes[2].Map().Assigned(); return served == hashslot.Count })
	})
}

// groupOn returns a group with replicas on two nodes.
func (c *cluster) groupOn(a, b int) uint32 {
	c.t.Helper()
	m := c.nodes[a].Map()
	for _, id := range m.GroupIDs() {
		if on := strings.Join(m.Groups[id].Members, " "); strings.Contains(on, c.nodes[a].ID()) && strings.Contains(on, c.nodes[b].ID()) {
			return id
		}
	}
	c.t.Fatalf("no group on nodes %d and %d", a, b)
	return 0
}

// leads returns which node leads a group by the map, or any that runs.
func (c *cluster) leads(group uint32) int {
	any := 0
	for i, n := range c.nodes {
		if n == nil {
			continue
		}
		if any = i; n.Map().Groups[group].Leader == n.ID() {
			return i
		}
	}
	return any
}
