package mixed

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// sendInParts sends large pipelines in several writes, as redis-py does, until ctx ends. A planned stop
// must answer all of a pipeline or none of it, because a library repeats one that lacks a reply.
func sendInParts(ctx context.Context, s *Server, node int, report func(*Finding)) {
	const pause = 50 * time.Millisecond // The server promises to wait twice as long for the next part.
	value := strings.Repeat("x", 4<<10)
	s.client(ctx, node, pause, func(conn *wire.Conn) (replies []wire.Reply) {
		parts := 2 + rand.IntN(3)
		for i := range parts {
			if i > 0 {
				time.Sleep(rand.N(pause))
			}
			if conn.Send("SET", "{a}part", value); conn.Flush() != nil {
				break // The replies so far can still be read.
			}
		}
		written := false
		for range parts {
			r, err := conn.Receive()
			if err != nil && written {
				report(&Finding{Kind: "a planned stop cuts a pipeline", Detail: fmt.Sprintf("%d of %d replies, and then: %v", len(replies), parts, err)})
			}
			if err != nil {
				return nil
			}
			replies, written = append(replies, r), written || !r.IsError()
		}
		s.failed("a pipeline in parts", replies, nil, report)
		return replies
	})
}

// stayAdmitted pings a node until ctx ends. A node that has admitted a client must not go back to refusing it
// as if it had just started, because that can happen in the middle of a pipeline, which libraries then repeat.
func stayAdmitted(ctx context.Context, s *Server, node int, report func(*Finding)) {
	const pause = 10 * time.Millisecond // About the duration of an election.
	var admitted *wire.Conn
	s.client(ctx, node, pause, func(conn *wire.Conn) []wire.Reply {
		r, err := conn.Do("PING")
		switch {
		case err != nil:
			return nil
		case !r.IsError():
			admitted = conn
		case conn == admitted && strings.HasPrefix(string(r.Str), "LOADING Redis is loading"):
			report(&Finding{Kind: "a node goes back to loading", Subject: s.addr(node), Context: s.topology()})
			return nil
		}
		return []wire.Reply{r}
	})
}
