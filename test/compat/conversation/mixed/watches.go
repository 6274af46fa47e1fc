package mixed

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// watchConflicts slowly watches a few keys at one node, changes one of them, and requires that EXEC
// aborts, whatever faults have occurred meanwhile. It repeats that until ctx ends.
func watchConflicts(ctx context.Context, s *Server, f Features, node int, pause time.Duration, report func(*Finding)) {
	usable := tags
	if f.OneSlot { // The same each time, because the client stays at the node to which it is redirected.
		usable = tags[node%len(tags):][:1]
	}
	tag := func() string { return usable[rand.N(len(usable))] }
	key := func() string { return fmt.Sprint(tag(), "watched", node, ":", rand.N(3)) }
	s.client(ctx, node, pause/4, func(c *wire.Conn) []wire.Reply {
		changed := key()
		commands := [][]string{{"WATCH", changed}, {"INCR", changed}, {"WATCH", key()}, {"WATCH", key()}}[:2+rand.N(3)]
		racing := rand.N(2) == 0
		if racing {
			commands = slices.Delete(commands, 1, 2)
		}
		rest := commands[1:]
		rand.Shuffle(len(rest), func(i, k int) { rest[i], rest[k] = rest[k], rest[i] })
		for _, command := range commands {
			replies, err := exchange(c, [][]string{command})
			if s.failed(command[0], replies, err, report) {
				return replies
			}
			time.Sleep(rand.N(2 * pause))
		}
		if racing {
			return raceExec(s, c, changed, tag, report)
		}
		// Only transactions that must abort write this key. It exposes those whose reply was lost.
		untouched := tag() + "untouched"
		if r, err := s.Ask(s.addr(node), 0, "GET", untouched); err == nil && !r.Null {
			report(&Finding{Kind: "EXEC ignores a conflict", Subject: untouched, Detail: string(r.Raw)})
		}
		replies, err := exchange(c, [][]string{{"MULTI"}, {[]string{"GET", "INCR"}[rand.N(2)], untouched}, {"EXEC"}})
		if !s.failed("a watched transaction", replies, err, report) && !replies[2].Null {
			report(&Finding{Kind: "EXEC ignores a conflict", Subject: fmt.Sprint(commands), Detail: string(replies[2].Raw)})
		}
		if err != nil {
			return nil
		}
		return replies
	})
}

// raceExec runs a transaction while another client changes the watched key and then reads. If that
// read does not see the transaction, the change came first, and EXEC must abort.
func raceExec(s *Server, c *wire.Conn, watched string, tag func() string, report func(*Finding)) []wire.Reply {
	key := func() string { return tag() + "guarded by " + watched }
	guarded, seen := key(), -1
	var other sync.WaitGroup
	other.Go(func() { // Waited for below.
		addr := s.addr(rand.N(60))
		if _, err := s.Ask(addr, 0, "INCR", watched); err != nil {
			return
		}
		if r, err := s.Ask(addr, 0, "GET", guarded); err == nil {
			seen = number(r)
		}
	})
	replies, err := exchange(c, [][]string{{"MULTI"}, {"INCR", guarded}, {"INCR", key()}, {"EXEC"}})
	other.Wait()
	if !s.failed("a watched transaction", replies, err, report) && !replies[3].Null && seen >= 0 && seen < number(replies[3].Elems[0]) {
		report(&Finding{Kind: "EXEC ignores a concurrent write", Subject: watched, Detail: fmt.Sprintf("%q after a read of %d", replies[3].Raw, seen)})
	}
	if err != nil {
		return nil
	}
	return replies
}
