package store

import "time"

// A follower learns that an entry is committed from the leader's next message. Under load, that
// message follows immediately. After the last entry, it can take up to twice CommitTimeout, and a
// client that writes and then reads from a follower would miss its write for that long. The leader
// therefore notifies the followers explicitly, unless another entry is already in flight.

// commitFlush is how long a notification waits for an entry in flight to be applied.
const commitFlush = 2 * time.Millisecond

// FlushCommit waits until an entry after the index known has been applied and no other follows
// promptly. It returns that log position (a mark) for followers to pass to Learn, or false if one
// of the channels or the group is closed first.
func (g *Group) FlushCommit(known uint64, ended, stop, news <-chan struct{}) (Mark, bool) {
	g.applyWaiters.waiting.Add(1)
	defer g.applyWaiters.waiting.Add(-1)
	for {
		coming := g.applyWaiters.nextApplied()
		if g.applied() <= known {
			select {
			case <-coming:
				continue
			case <-g.stopped:
			case <-ended:
			case <-stop:
			case <-news:
			}
			return Mark{}, false
		}
		last := g.applied()
		for g.writing() {
			coming := g.applyWaiters.nextApplied()
			select {
			case <-coming:
			case <-time.After(commitFlush):
			}
			next := g.applied()
			if next == last {
				break
			}
			last = next
		}
		m := Mark{Index: last, Entry: g.termOf(last), Term: g.Serving()}
		if m.Term != 0 && m.Entry != 0 {
			return m, true
		}
		known = last // Followers cannot use a mark without both terms.
	}
}

// writing reports whether an entry is in flight.
func (g *Group) writing() bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return len(g.pending) > 0 && !g.pending[len(g.pending)-1].applied
}

// applied returns the index of the last entry that the state machine has applied.
func (g *Group) applied() uint64 {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.machine.Index()
}

// Learn makes this follower apply the entries that the leader has reported as committed. The
// notification can overtake its entry on a follower outside the majority, so the latest one waits
// briefly for that entry.
func (g *Group) Learn(m Mark) {
	const poll, maxPolls = time.Millisecond, 10
	g.notified.Store(m.Index)
	for i := 0; i < maxPolls && g.raft.LastIndex() < m.Index && g.notified.Load() == m.Index; i++ {
		time.Sleep(poll)
	}
	if g.raft.CommitIndex() < m.Index {
		g.learn(m)
	}
}
