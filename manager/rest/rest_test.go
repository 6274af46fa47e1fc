package rest

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// pipeListener accepts in-memory connections.
type pipeListener chan net.Conn

func (l pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-l; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l pipeListener) Close() error { close(l); return nil }
func (pipeListener) Addr() net.Addr { return &net.UnixAddr{} }

// TestServeDrains checks that Serve waits for a request in flight, but only for its grace period.
func TestServeDrains(t *testing.T) {
	for takes, want := range map[time.Duration]bool{time.Second: true, time.Minute: false} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			var finished atomic.Bool
			server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				cancel()
				time.Sleep(takes) // simulated time
				finished.Store(true)
			})}
			client, accepted := net.Pipe()
			l, done := make(pipeListener), make(chan struct{})
			go func() {
				defer close(done)
				l <- accepted
				_, _ = io.WriteString(client, "GET / HTTP/1.0\r\n\r\n")
				_, _ = io.Copy(io.Discard, client)
			}()
			if err := Serve(ctx, server, func() error { return server.Serve(l) }); err != nil || finished.Load() != want {
				t.Errorf("a request of %s: finished: %t, %v", takes, finished.Load(), err)
			}
			<-done
		})
	}
}
