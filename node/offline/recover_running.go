package offline

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport/peer"
)

// After the permanent loss of a majority, "quorate recover" creates a new cluster from the files of
// surviving nodes (recover.go). That cluster supersedes the old one: the old nodes stop serving,
// and data that only they have is lost. This file therefore checks which of them are still running,
// by asking each known address for its node ID (peer.Who). That needs no password or certificate.
// The ID is sufficient, because a node that has lost its disk has a new one.
//
// An unreachable node counts as lost. The operator asserts that by running the recovery, which
// would be impossible if the missing nodes had to agree. There is deliberately no override: to
// abandon running nodes, the operator stops them.

// probeTimeout is how long findRunning waits for answers.
const probeTimeout = 3 * time.Second

// findRunning probes all nodes of the old cluster. That includes the survivors, because their
// directories may be copies.
func (r *Recovery) findRunning(ctx context.Context, control *RecoveredGroup) {
	places := map[string][]string{} // by ID
	add := func(id, addr string) {
		if addr != "" && !slices.Contains(places[id], addr) {
			places[id] = append(places[id], addr)
		}
	}
	for id, n := range r.old.Nodes {
		add(id, n.PeerAddr())
		if n.Hostname != "" {
			add(id, net.JoinHostPort(n.Hostname, strconv.Itoa(n.PeerPort)))
		}
	}
	for _, m := range control.members {
		add(slots.NodeOf(string(m.ID)), string(m.Address))
	}
	for _, s := range r.sources {
		known, err := datadir.ReadAddresses(s.Dir)
		if err != nil {
			fmt.Fprintf(r.opt.Progress, "%s: %v: looking for the other nodes at their addresses in the slot map\n", s.Dir, err)
		}
		for id, k := range known {
			if places[id] != nil {
				add(id, k.Found)
				add(id, k.Name)
			}
		}
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	r.running = map[string]string{}
	var mu sync.Mutex // guards r.running
	var wg sync.WaitGroup
	for id, addrs := range places {
		for _, addr := range addrs {
			wg.Go(func() { // ends with the answer or ctx; waited for below
				if who, err := peer.Who(ctx, peer.TCP{}, addr, r.Node.ID); err == nil && who == id {
					mu.Lock()
					defer mu.Unlock()
					r.running[id] = addr
				}
			})
		}
	}
	wg.Wait()
}

// Running returns the addresses of the cluster's nodes that have answered.
func (r *Recovery) Running() (addrs []string) {
	for id, addr := range r.running {
		if n := r.old.Nodes[id]; n != nil {
			addr = n.Addr()
		}
		addrs = append(addrs, addr)
	}
	slices.Sort(addrs)
	return addrs
}

// checkMajorityLost returns an error if the running nodes form a majority of the control group,
// alone or with the survivors, or if the node to be recovered is itself running.
func (r *Recovery) checkMajorityLost(control *RecoveredGroup) error {
	run, here := 0, 0
	for _, voter := range control.voters() {
		id := slots.NodeOf(voter)
		if r.running[id] != "" {
			run++
		} else if slices.ContainsFunc(r.sources, func(s *Stopped) bool { return s.ID == id }) {
			here++
		}
	}
	at := r.Running()
	switch {
	case 2*run > control.Voters:
		return fmt.Errorf("%s: that is a majority of the cluster, which is still working. Recovering this node as "+
			"a new cluster would stop that cluster and lose the data that only the other nodes "+
			"have. Start the node as it is. To recover shards that have lost their majority while "+
			`the others keep serving, run "quorate cluster recover --all --server %s"`, describeRunning(at), at[0])
	case r.running[r.Node.ID] != "":
		return fmt.Errorf("%s is running, and this is a copy of its data: stop it first", r.Node.Addr())
	case run > 0 && 2*(run+here) > control.Voters:
		return fmt.Errorf("%s: together with this node, that is a majority of the cluster. Start this node as it "+
			"is, and nothing is lost. To abandon the running nodes anyway, stop them first", describeRunning(at))
	}
	return nil
}

// checkLostSlots returns an error if a running node may have keys that no surviving replica has.
func (r *Recovery) checkLostSlots() error {
	var have []string
	for _, id := range r.old.GroupIDs() {
		if !slices.ContainsFunc(r.old.RangesOf(id), func(owned slots.Range) bool {
			return slices.ContainsFunc(r.Lost, func(lost slots.Range) bool { return owned.First <= lost.Last && lost.First <= owned.Last })
		}) {
			continue
		}
		for _, member := range r.old.Groups[id].Members {
			if n := r.old.Nodes[member]; r.running[member] != "" && n != nil && !slices.Contains(have, n.Addr()) {
				have = append(have, n.Addr())
			}
		}
	}
	if have == nil {
		return nil
	}
	slices.Sort(have)
	return fmt.Errorf("%s, and may have the keys of slots that have no replica here: stop the running "+
		"nodes, and pass their data directories, or copies of them, with --add", describeRunning(have))
}

func describeRunning(addrs []string) string {
	if len(addrs) == 1 {
		return addrs[0] + " runs"
	}
	return strings.Join(addrs[:len(addrs)-1], ", ") + " and " + addrs[len(addrs)-1] + " run"
}
