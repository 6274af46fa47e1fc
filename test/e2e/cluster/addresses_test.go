package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/wire"
)

// TestAddressesChange forms a cluster on three machines with the default bind addresses. One
// machine returns with a new address under load. Then all addresses change at once, and the nodes
// find each other first by their announced names and then by quorate-initial-nodes. No acknowledged
// write is lost, and every node remains a member.
func TestAddressesChange(t *testing.T) {
	t.Parallel()
	m := e2e.NewNetwork(t, 3)
	m.Prepare()
	initial := func(hosts ...string) {
		list := strings.Join(hosts, ":6379 ") + ":6379"
		for _, p := range m.Nodes {
			p.SetArgs("--quorate-initial-nodes", list)
		}
	}
	start := func(nodes ...int) {
		for _, i := range nodes {
			e2e.Must(t, m.Nodes[i].Start())
		}
	}
	began := time.Now()
	step := func(what string) { t.Logf("%5.1f s: %s", time.Since(began).Seconds(), what) }
	initial(m.Hosts...)
	start(0, 1, 2)
	m.AwaitComplete("three machines form a cluster", m.Hosts)
	step("formed")
	ids, err := m.Ask(0, "CLUSTER", "MYID")
	e2e.Must(t, err)

	writing, stop := context.WithCancel(t.Context())
	acked := 0
	var writer sync.WaitGroup
	// The writer uses the addresses that do not change. The test stops it and waits for it below.
	writer.Go(func() {
		for writing.Err() == nil {
			for i := range 2 {
				if _, err := m.Ask(i, "SET", fmt.Sprint("key", acked), fmt.Sprint(acked)); err == nil {
					acked++
					break
				}
			}
		}
	})
	defer writer.Wait()
	defer stop()
	e2e.Must(t, m.Nodes[2].Stop(e2e.Timeout))
	moved := *m // The writer keeps using m.
	moved.Hosts = append([]string(nil), m.Hosts...)
	moved.ChangeAddress(2, 20)
	start(2)
	moved.AwaitComplete("the machine with another address is back", moved.Hosts)
	stop()
	writer.Wait()
	m.Hosts = moved.Hosts
	step(fmt.Sprint("one has moved, during ", acked, " writes"))

	restart := func(last int) {
		for _, p := range m.Nodes {
			e2e.Must(t, p.Stop(e2e.Timeout))
		}
		for i := range m.Hosts {
			m.ChangeAddress(i, last+i)
		}
		m.UpdateNames()
		start(0, 1, 2)
	}
	restart(30)
	m.AwaitComplete("all have moved and are found by the names that they announce", m.Hosts)
	step("all have moved")
	names := []string{"machine0", "machine1", "machine2"}
	initial(names...)
	restart(40)
	m.AwaitComplete("all have moved and are found by the names of the initial nodes", names)
	step("all have moved again")
	for i := range acked {
		var r wire.Reply
		e2e.Eventually(t, "a key is read", func() (err error) {
			r, err = m.AskAny("GET", fmt.Sprint("key", i))
			return err
		})
		if string(r.Str) != fmt.Sprint(i) {
			t.Fatalf("key%d has %q", i, r.Str)
		}
	}
	if now, err := m.Ask(0, "CLUSTER", "MYID"); err != nil || string(now.Str) != string(ids.Str) {
		t.Errorf("the node was %s and is %s: %v", ids.Str, now.Str, err)
	}
	step("all is there")
}

// TestAnnouncedAlone checks that a single node reports its configured announce address from its
// first reply, because cluster clients connect to that address next.
func TestAnnouncedAlone(t *testing.T) {
	for _, host := range []string{"10.1.2.3", "127.0.0.1"} {
		addr, _ := e2e.StartNode(t, "--bind", "*", "--cluster-enabled", "yes", "--cluster-announce-ip", host)
		var slots wire.Reply
		e2e.Eventually(t, "it serves slots", func() (err error) {
			if slots, err = e2e.Ask(addr, "CLUSTER", "SLOTS"); err == nil && len(slots.Elems) != 1 {
				err = fmt.Errorf("%q", slots.Raw)
			}
			return err
		})
		if string(slots.Elems[0].Elems[2].Elems[0].Str) != host {
			t.Errorf("announced %s: %q", host, slots.Raw)
		}
	}
}
