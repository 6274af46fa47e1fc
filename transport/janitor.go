package transport

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/internal/ticks"
)

// The janitor checks all sessions once a second, so that they need no timers. It closes idle
// clients and those with too much unread output. It also wakes quiet sessions, so that they release
// their buffers and goroutines (nonblock.Park).

const (
	janitorEvery = time.Second
	shrinkAfter  = 5 * time.Second
)

// runJanitor is owned by Server. It stops when the server closes; Close waits.
func (s *Server) runJanitor() {
	defer s.wg.Done()
	for {
		s.freezes.sleep()
		select {
		case now := <-ticks.After(janitorEvery):
			s.freezes.wake()
			if !s.untidy.Load() {
				s.tidy(now)
			}
			if s.sessions.len() > 0 { // otherwise there is nothing to close
				s.giveBack(descriptors.Missing())
			}
			s.feeds.ping(now, time.Duration(s.opts.Limits.ReplicaPing.Load())*time.Second)
			s.showPing(now, time.Duration(s.opts.Limits.ReplicaPing.Load())*time.Second)
			s.dropLost()
		case <-s.recheck:
			s.freezes.wake()
			s.dropLost()
		case <-s.done:
			return
		}
	}
}

// PauseJanitor stops the closing of idle and slow clients, or resumes it.
func (s *Server) PauseJanitor(on bool) { s.untidy.Store(on) }

func (s *Server) tidy(now time.Time) {
	lim := s.opts.Limits
	idle := time.Duration(lim.IdleTimeout.Load()) * time.Second
	stall := time.Duration(lim.WriteStall.Load()) * time.Second
	var unread []*Session
	for _, c := range s.sessions.all() {
		c.out.queue.checkLimit(now)
		if c.in.share.stuck(now) {
			c.evict(overInput, "other clients are waiting for the memory used by its incomplete request")
		}
		if c.out.large.replies.stuck(now) {
			c.evict(overOutput, "other clients are waiting for the memory used by its unread replies")
		}
		if since := c.out.queue.writing.Load(); since != 0 {
			if now.Sub(monotonic.Time(since)) >= readAheadDelay {
				c.in.startReadAhead()
			}
			if still := now.Sub(monotonic.Time(max(since, c.in.queue.grown.Load()))); stall > 0 && still >= stall {
				c.evict(overOutput, "client is not reading its replies")
			} else {
				unread = append(unread, c)
			}
			continue
		}
		i := c.published()
		quiet, waiting := now.Sub(i.used), i.waiting
		listens := strings.ContainsAny(i.flags, "OPS") // never idle, as in Redis
		switch {
		case !waiting:
		case idle > 0 && quiet >= idle && !listens && !c.auth.operator:
			s.log.Debug("closing idle client", "client", c.addr)
			c.kill()
		case quiet >= shrinkAfter && !c.quiet.Swap(true):
			c.conn.SetReadDeadline(time.Unix(1, 0)) // interrupts its read
		}
	}
	if total := lim.TotalOutput.Load(); total > 0 {
		s.dropLargest(unread, total, overOutput, "unread replies of all clients reached their limit",
			func(c *Session) int64 { return c.out.queue.unsent.Load() })
	}
	s.relieveReplies(now, unread)
	s.evictClients()
}

// dropLargest closes the sessions that hold the most bytes until the others hold at most total, and
// returns what those hold. It is safe for concurrent use.
func (s *Server) dropLargest(sessions []*Session, total int64, of limit, reason string, held func(*Session) int64) (sum int64) {
	s.evicting.Lock()
	defer s.evicting.Unlock()
	size := map[*Session]int64{}
	for _, c := range sessions {
		if n := held(c); n > 0 && !c.killed.Load() { // A killed session is about to release its memory.
			size[c] = n
			sum += n
		}
	}
	if sum <= total {
		return sum
	}
	for _, c := range slices.SortedFunc(maps.Keys(size), func(a, b *Session) int { return cmp.Compare(size[b], size[a]) }) {
		c.evict(of, reason)
		if sum -= size[c]; sum <= total {
			break
		}
	}
	return sum
}

// giveBack closes the n sessions that have been idle longest. The node needs their file
// descriptors, and would otherwise have to stop.
func (s *Server) giveBack(n int) {
	if n == 0 {
		return
	}
	all := s.sessions.all()
	used := make(map[*Session]time.Time, len(all))
	for _, c := range all {
		used[c] = c.published().used
	}
	slices.SortFunc(all, func(a, b *Session) int {
		switch {
		case a.auth.operator == b.auth.operator:
			return used[a].Compare(used[b])
		case a.auth.operator: // a flood of clients must not displace an operator
			return 1
		}
		return -1
	})
	for _, c := range all[:min(n, len(all))] {
		c.evict(noDescriptor, "the node needs the file descriptor")
	}
}
