package transport

import (
	"context"
	"testing"
	"time"
)

// TestCloseEndsWaitingCommands checks that a command that waits for admission neither runs nor
// delays the shutdown when the server closes.
func TestCloseEndsWaitingCommands(t *testing.T) {
	for name, delay := range map[string]func(*Server, *client){
		"pause": func(_ *Server, c *client) { c.do("client pause 100000 write", "+OK\r\n") },
		"hold":  func(srv *Server, _ *client) { srv.Hold() },
	} {
		t.Run(name, func(t *testing.T) {
			srv, _, addr := plainServer(t)
			c := dial(t, addr)
			delay(srv, c)
			c.send("ping", "set k v")
			c.want("+PONG\r\n")
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			if err := srv.Close(ctx); err != nil {
				t.Errorf("close: %v", err)
			}
			c.closed()
		})
	}
}
