package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/test/faulty"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
)

// server returns the program for a plan: the ordinary one unless faults need another.
func server(p *Plan) (string, error) {
	if p.has(func(_ string, f fault) bool { return f.build }) {
		return faulty.Server()
	}
	return harness.Binary()
}

// wrongClock is a time in which the clock of a node that led a group, or may have, was off by something between two
// values. Times are those of the history.
type wrongClock struct {
	from, to  int64
	low, high int64
}

// groupTimes bounds what the clocks of leaders can have said. A group's time never goes back, so what a clock
// that is fast has said holds until the others have come as far.
type groupTimes []wrongClock

// between returns the earliest and the latest time that a group can have had while an operation was under way.
func (g groupTimes) between(call, end int64) (earliest, latest int64) {
	earliest, latest = call, end
	for _, w := range g {
		if w.from > end {
			continue
		}
		latest = max(latest, min(w.to, end)+w.high)
		if w.to >= call {
			earliest = min(earliest, call+w.low)
		}
	}
	return earliest, latest
}

// mark writes these bounds into the operations that they concern.
func (g groupTimes) mark(ops []Op) {
	for i := range ops {
		o := &ops[i]
		if earliest, latest := g.between(o.Call, o.Return); earliest != o.Call || latest != o.Return {
			o.Clocks = []int64{earliest, latest}
		}
	}
}

// jump draws by how much a clock is off: a tenth of a second to an hour, forwards or backwards, small jumps as often as large
// ones.
func jump(draw uint64) int64 {
	size := int64(float64(100*time.Millisecond) * math.Pow(36000, float64(draw>>1%1000)/999))
	if draw&1 == 0 {
		return -size
	}
	return size
}

// terms returns the terms in which a node follows, by group. An error says that it leads, or doesn't answer.
func (n *Nodes) terms(i int) (string, error) {
	groups, err := n.groups(i)
	if err != nil {
		return "", err
	}
	var out []string
	for name, g := range groups {
		if name == "group0" { // it has no data
			continue
		}
		if g["state"] == "leader" {
			return "", fmt.Errorf("node %d leads %s", i, name)
		}
		out = append(out, name+" "+g["term"])
	}
	slices.Sort(out)
	return strings.Join(out, ","), nil
}

// wrong has a node's clock be off by something between nothing and a value until heal. The groups' time doesn't depend on it if
// the node follows before and after in the same terms: then it hasn't led in between.
func (n *Nodes) wrong(i int, by int64, begin func() (end func() error, err error)) error {
	before, err := n.terms(i)
	mayLead := err != nil
	from := n.now()
	end, err := begin()
	n.ends = append(n.ends, func() error {
		err := errors.Join(end(), n.controls[i].Set(faulty.ClockOffset, 0))
		to := n.now()
		if after, failed := n.terms(i); mayLead || failed != nil || after != before {
			n.times = append(n.times, wrongClock{from: from, to: to, low: min(by, 0), high: max(by, 0)})
		}
		return err
	})
	return err
}

// stepClock has a node's wall clock jump.
func stepClock(n *Nodes, e Event) error {
	by := jump(e.Draw)
	return n.wrong(e.Node, by, func() (func() error, error) {
		return func() error { return nil }, n.controls[e.Node].Set(faulty.ClockOffset, by)
	})
}

// strobeEvery is how long a clock that jumps to and fro stays where it is.
const strobeEvery = 20 * time.Millisecond

// strobeClock has a node's wall clock jump to and fro.
func strobeClock(n *Nodes, e Event) error {
	by := jump(e.Draw)
	return n.wrong(e.Node, by, func() (func() error, error) {
		stop, failed := make(chan struct{}), error(nil)
		var strobe sync.WaitGroup
		// Ends with stop, which heal closes and then waits.
		strobe.Go(func() {
			for away := true; failed == nil; away = !away {
				offset := int64(0)
				if away {
					offset = by
				}
				failed = n.controls[e.Node].Set(faulty.ClockOffset, offset)
				select {
				case <-stop:
					return
				case <-time.After(strobeEvery):
				}
			}
		})
		return func() error {
			close(stop)
			strobe.Wait()
			return failed
		}, nil
	})
}

// slowSyncs has each sync of a node take a tenth of a second more.
func slowSyncs(n *Nodes, e Event) error {
	n.ends = append(n.ends, func() error { return n.controls[e.Node].Set(faulty.SyncDelay, 0) })
	return n.controls[e.Node].Set(faulty.SyncDelay, int64(100*time.Millisecond))
}

// failSync has a node's next sync fail. What the disk has is unknown then, so that the node has to end itself. Another fault may have ended it
// at the same time. Only of a snapshot that is being written nothing counts yet: the node throws that away, and goes on.
func failSync(n *Nodes, e Event) error {
	process, before := n.nodes[e.Node].Pid(), lostSnapshots(n.nodes[e.Node])
	n.unsynced[e.Node] = true
	n.ends = append(n.ends, func() error {
		left, err := n.controls[e.Node].Get(faulty.SyncErrors)
		if err = errors.Join(err, n.controls[e.Node].Set(faulty.SyncErrors, 0)); err != nil || left > 0 {
			n.unsynced[e.Node] = false
			return err // nothing was written meanwhile
		}
		return poll.Until(context.Background(), 10*time.Second, func() error {
			if !n.nodes[e.Node].Running() || n.nodes[e.Node].Pid() != process {
				return nil
			}
			if lostSnapshots(n.nodes[e.Node]) > before {
				n.unsynced[e.Node] = false
				return nil
			}
			return fmt.Errorf("node %d goes on after a sync that failed", e.Node)
		})
	})
	return n.controls[e.Node].Set(faulty.SyncErrors, 1)
}

var lostSnapshot = regexp.MustCompile(`snapshot failed: .* sync \S+\.tmp/state\.bin: input/output error`)

// lostSnapshots returns how many unfinished snapshots a node has given up as their sync has failed.
func lostSnapshots(p *harness.Process) int {
	log, _ := os.ReadFile(p.LogPath()) // without one there are none
	return len(lostSnapshot.FindAllIndex(log, -1))
}
