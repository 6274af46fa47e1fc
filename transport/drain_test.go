package transport

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// TestDrainFinishesPipeline ends a session whose first command outlasts a limit. The rest of its pipeline
// has arrived and must get replies, because a library would otherwise repeat the first command.
func TestDrainFinishesPipeline(t *testing.T) {
	const stopping = "-" + errShuttingDown + "\r\n"
	for name, c := range map[string]struct {
		pause time.Duration
		reply string
	}{"cutoff": {cutoffAfter, "+OK\r\n"}, "refusal": {refuseAfter, stopping}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, g, addr := plainServer(t)
			conn := dial(t, addr)
			g.gate = make(chan struct{})
			conn.send("INCR n", "PUBLISH channel message")
			eventually(t, "the write is under way", func() bool { return g.waiting.Load() == 1 })
			rest := slices.Repeat([]string{"SET k v"}, 1000) // It takes several reads.
			conn.send(rest...)
			closed := make(chan error)
			go func() { closed <- s.Close(t.Context()) }()
			eventually(t, "the limit has passed", func() bool {
				began := s.closedAt.Load()
				return began != nil && time.Since(*began) > c.pause
			})
			close(g.gate)
			conn.want(":1\r\n:0\r\n" + strings.Repeat(c.reply, len(rest)))
			conn.closed()
			if err := <-closed; err != nil {
				t.Error(err)
			}
		})
	}
}
