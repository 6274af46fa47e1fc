package mixed

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// watchConflicts slowly watches a few keys at one node, changes one of them, and requires that EXEC
// aborts, whatever faults have occurred meanwhile. It repeats that until ctx ends.
func watchConflicts(ctx context.Context, s *Server, node int, pause time.Duration, report func(*Finding)) {
	key := func() string { return fmt.Sprint(tags[rand.N(len(tags))], "watched", node, ":", rand.N(3)) }
	s.client(ctx, node, pause/4, func(c *wire.Conn) []wire.Reply {
		changed := key()
		commands := [][]string{{"WATCH", changed}, {"INCR", changed}, {"WATCH", key()}, {"WATCH", key()}}[:2+rand.N(3)]
		rest := commands[1:]
		rand.Shuffle(len(rest), func(i, k int) { rest[i], rest[k] = rest[k], rest[i] })
		for _, command := range commands {
			replies, err := exchange(c, [][]string{command})
			if s.failed(command[0], replies, err, report) {
				return replies
			}
			time.Sleep(rand.N(2 * pause))
		}
		replies, err := exchange(c, [][]string{{"MULTI"}, {[]string{"GET", "INCR"}[rand.N(2)], key()}, {"EXEC"}})
		if !s.failed("a watched transaction", replies, err, report) && !replies[2].Null {
			report(&Finding{Kind: "EXEC ignores a conflict", Subject: fmt.Sprint(commands), Detail: string(replies[2].Raw)})
		}
		if err != nil {
			return nil
		}
		return replies
	})
}
