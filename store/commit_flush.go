package store

import "time"

// A follower hears with the leader's next message what of the last one is committed. While entries follow each other that is at
// once. After the last one it would be up to twice CommitTimeout later, and a client that has written and reads at a replica, as
// many do, would miss its write for so long. So the leader notifies the others when no other entry is on its way already.

// commitFlush is for how long it waits for one that is.
const commitFlush = 2 * time.Millisecond

// FlushCommit waits until an entry behind the one at index known was applied and none follows it, and returns the
// mark that replicas may Learn. False: one of the channels was closed before, or the group.
func (g *Group) FlushCommit(known uint64, ended, stop, news <-chan struct{}) (Mark, bool) {
	g.applyWaiters.waiting.Add(1)
	defer g.applyWaiters.waiting.Add(-1)
	for {
		coming := g.applyWaiters.coming()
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
			coming := g.applyWaiters.coming()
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
		known = last // nobody can learn this one
	}
}

// writing reports whether an entry is on its way to the others.
func (g *Group) writing() bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return len(g.pending) > 0 && !g.pending[len(g.pending)-1].applied
}

// applied returns the index of the last entry of the state machine.
func (g *Group) applied() uint64 {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.machine.Index()
}

// Learn has this replica apply what a leader has said to be committed. The notification can overtake
// its entry on a follower outside the majority, so the latest one waits briefly for that entry.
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
