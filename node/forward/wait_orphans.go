package forward

import (
	"context"
	"encoding/binary"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/rules"
)

// A blocking command such as BLPOP is forwarded to the shard's primary, and waits there. Both that
// primary and the client's node keep a record of the wait, and a lost message or a restart can
// leave only one of them.
//
// A forwarded wait whose client is gone would consume the next element, and lose it. The primary
// therefore periodically asks each node which of its waits it no longer knows, and ends those. The
// question also shows which waits the primary still has, so the node gives up those that it omits.
//
// The alternative is for the client's node to repeat SvcEndWait until it is answered. That would not
// cover a node that has restarted without the primary noticing.

// SvcOrphans takes numbers of waits, of 8 bytes each, and returns those that no client waits for.
const SvcOrphans byte = 139

const (
	orphanInterval = 2 * time.Second
	// forgottenAfter is how long the primary may omit a wait from SvcOrphans before the client's
	// node gives it up. It leaves the primary time to resend the result of a wait that has ended.
	forgottenAfter = 4 * retryLimit
)

// endOrphans is the primary's goroutine that asks the nodes about their waits. It stops with the
// node, or when no forwarded wait is left.
func (f *Group) endOrphans() {
	for {
		select {
		case <-f.fw.n.Stopping():
			return
		case <-ticks.After(orphanInterval):
		}
		requests, m := f.serving.waitsByNode(), f.fw.n.Map()
		if len(requests) == 0 {
			return
		}
		for node, numbers := range requests {
			if to := m.Nodes[node]; to == nil {
				f.endListed(node, numbers)
			} else if m.Level.Has(rules.OrphanedWaits) {
				f.send(to, SvcOrphans, numbers, orphanInterval, func(orphans []byte, err error) {
					if orphans = slices.Clone(orphans); err == nil && len(orphans) > 0 {
						f.fw.n.Spawn(func() { f.endListed(node, orphans) })
					}
				})
			}
		}
	}
}

// endListed ends the waits of a node that have the encoded numbers.
func (f *Group) endListed(node string, numbers []byte) {
	for ; len(numbers) >= 8; numbers = numbers[8:] {
		if w := f.serving.wait(remoteID{node, binary.BigEndian.Uint64(numbers)}); w != nil {
			w.End(fsm.Left)
		}
	}
}

// waitsByNode returns the encoded numbers of each node's waits. If there are none, endOrphans must
// stop: guarded is then cleared, so that the next wait starts it again.
func (s *serving) waitsByNode() map[string][]byte {
	s.mu.Lock()
	defer s.mu.Unlock()
	numbers := map[string][]byte{}
	for of := range s.waits {
		numbers[of.node] = binary.BigEndian.AppendUint64(numbers[of.node], of.number)
	}
	s.guarded = len(numbers) > 0
	return numbers
}

// serveOrphans implements SvcOrphans on the client's node. For each listed wait that it knows, it
// restarts the time that counts toward forgottenAfter.
func (f *Group) serveOrphans(_ context.Context, _ string, numbers []byte) (orphans []byte, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for ; len(numbers) >= 8; numbers = numbers[8:] {
		if w := f.waits[binary.BigEndian.Uint64(numbers)]; w != nil {
			w.unmentioned = 0
		} else {
			orphans = append(orphans, numbers[:8]...)
		}
	}
	return orphans, nil
}
