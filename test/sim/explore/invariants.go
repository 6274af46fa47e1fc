package explore

import (
	"errors"
	"fmt"
	"hash/crc64"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/compat/conversation/mixed"
)

// groupID names a Raft group.
type groupID struct {
	region int
	group  uint32
}

// appliedEntry identifies the entry that a replica was the first to apply at an index.
type appliedEntry struct {
	term, sum uint64
	by        string
}

// appliedLogs has the entries that any replica has applied. A write is acknowledged only after that,
// so they include all acknowledged entries. The zero value is ready for concurrent use.
type appliedLogs struct {
	mu      sync.Mutex
	entries map[groupID]map[uint64]appliedEntry
	last    map[groupID]uint64
}

var crcTable = crc64.MakeTable(crc64.ECMA)

// check reports a command that differs from the entry that was applied at its index before. Raft's own
// entries are not recorded, so an index that the others have passed without a command was one of those.
func (l *appliedLogs) check(m *hardware, group uint32, index, term uint64, data []byte, report func(*mixed.Finding)) {
	id, entry := groupID{m.region, group}, appliedEntry{term, crc64.Checksum(data, crcTable), m.name}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.entries == nil {
		l.entries, l.last = map[groupID]map[uint64]appliedEntry{}, map[groupID]uint64{}
	}
	if l.entries[id] == nil {
		l.entries[id] = map[uint64]appliedEntry{}
	}
	if first, ok := l.entries[id][index]; !ok && index > l.last[id] {
		l.entries[id][index], l.last[id] = entry, index
	} else if first.term != term || first.sum != entry.sum {
		report(&mixed.Finding{Kind: "replicas apply different entries", Subject: fmt.Sprintf("group %d, index %d", group, index),
			Detail: fmt.Sprintf("%+v, and then %+v", first, entry)})
	}
}

func (l *appliedLogs) lastIndex(id groupID) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last[id]
}

// converged returns an error unless a region is idle, and all of its replicas have applied all
// entries.
func (w *world) converged(region int) error {
	members, newest := w.members(region), w.newestMap(region)
	states, libraries := map[uint32]string{}, map[uint64]bool{}
	for _, m := range members {
		n := m.node()
		switch {
		case n == nil:
			return fmt.Errorf("%s is not running", m.name)
		case newest == nil:
			return errors.New("the nodes have not met")
		case n.Map().Epoch != newest.Epoch:
			return fmt.Errorf("%s has slot map %d instead of %d", m.name, n.Map().Epoch, newest.Epoch)
		case slices.ContainsFunc(newest.NodeIDs(), func(id string) bool { return newest.Nodes[id].Leaving }):
			return errors.New("a node is still leaving")
		case slices.ContainsFunc(newest.Moves, func(mv *slots.Move) bool { return mv.Ended == 0 }):
			return errors.New("slots are still migrating")
		case slices.Contains(m.args, "--quorate-witness"):
			continue
		}
		for id, g := range newest.Groups {
			if slices.Contains(g.Members, n.ID()) && n.Groups()[id] == nil {
				return fmt.Errorf("%s lacks its replica of shard %d", m.name, id)
			}
		}
		for id, g := range n.Groups() {
			state, err := idleState(g, w.logs.lastIndex(groupID{region, id}))
			state += fmt.Sprint(", members ", g.Members())
			if other, ok := states[id]; ok && err == nil && other != state {
				err = fmt.Errorf("its state is %s, but another replica's is %s", state, other)
			}
			if g.View(func(m *fsm.Machine) { libraries[fsm.RegionOf(m).Functions()] = true }); len(libraries) > 1 && !w.plan.Cluster {
				return errors.New("the shards have different function libraries")
			}
			if states[id] = state; err != nil {
				return fmt.Errorf("shard %d at %s: %w", id, m.name, err)
			}
			if keys, _ := g.Blocked.Keys(); keys > 0 {
				return fmt.Errorf("shard %d at %s: clients are still waiting for %d keys", id, m.name, keys)
			}
		}
	}
	return nil
}

// idleState describes a replica that has applied the entry last, and on which nothing is pending.
func idleState(g *store.Group, last uint64) (state string, err error) {
	g.View(func(m *fsm.Machine) {
		writeBacks := 0
		m.KeyLoans.Debts(func(fsm.Debt, uint64) { writeBacks++ })
		switch state = fmt.Sprintf("index %d, chain %x", m.Index(), m.Chain()); {
		case m.Index() < last:
			err = fmt.Errorf("it has applied %d of %d entries", m.Index(), last)
		case m.KeyLoans.Open() > 0 || writeBacks > 0:
			err = fmt.Errorf("%d locks and %d write-backs are left", m.KeyLoans.Open(), writeBacks)
		}
	})
	return state, err
}

// forClient matches the stacks of goroutines that work for one client, or for blocked clients.
var forClient = regexp.MustCompile(
	`\(\*Session\)\.runUnit|\(\*Group\)\.(guardWaits|endOrphans|reportWait)|\(\*blocked\)\.run|\(\*Coordinator\)\.(transact|borrow|takeBack)`)

// forRemoteWaits matches those that run while a forwarded command is blocked.
var forRemoteWaits = regexp.MustCompile(`\(\*Group\)\.(guardWaits|endOrphans)`)

// requestsEnded returns the stack of such a goroutine. Unlike leaks, it sees those that would end with
// their server.
func (w *world) requestsEnded() error {
	// Documented: before this rule, a wait can last forever after a fault, as on a removed node.
	orphans := !w.plan.Has(rules.OrphanedWaits) && !w.plan.healthy(w.plan.Rounds)
	for stack := range strings.SplitSeq(allStacks(), "\n\n") {
		if forClient.MatchString(stack) && (!orphans || !forRemoteWaits.MatchString(stack)) {
			time.Sleep(5 * time.Second) // Collecting the stacks is expensive.
			return errors.New(stack)
		}
	}
	return nil
}

// inBubble matches the first line of the stack of a goroutine that the simulation has started.
var inBubble = regexp.MustCompile(`^goroutine .*synctest bubble`)

// abandonedTransfer matches the two goroutines that hashicorp/raft leaks if it stops replicating to a
// node while it transfers the leadership to that node.
var abandonedTransfer = regexp.MustCompile(`created by github.com/hashicorp/raft\.\(\*Raft\)\.leaderLoop`)

// leaks waits for goroutines with a timeout, and returns the stacks of those that remain.
func leaks() (stacks []string) {
	time.Sleep(10 * time.Minute)
	for _, stack := range strings.Split(allStacks(), "\n\n")[1:] {
		if inBubble.MatchString(stack) && !strings.Contains(stack, "testing/synctest.") {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}

// allStacks returns the stacks of all goroutines, with the caller's first.
func allStacks() string {
	buf := make([]byte, 16<<20)
	return string(buf[:runtime.Stack(buf, true)])
}

// commonestStack names the functions of the largest group of goroutines that have the same stack.
func commonestStack() string {
	counts, most := map[string]int{}, ""
	for stack := range strings.SplitSeq(allStacks(), "\n\n") {
		calls := strings.Join(function.FindAllString(stack, 8), " ")
		if counts[calls]++; counts[calls] > counts[most] {
			most = calls
		}
	}
	return fmt.Sprintf("%d goroutines are in %s\n", counts[most], most)
}

var function = regexp.MustCompile(`\w+\.\(\*\w+\)\.\w+`)
