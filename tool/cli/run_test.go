package cli

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/respclient"
)

var streamCommands = [][]string{{"SUBSCRIBE", "ch"}, {"PSUBSCRIBE", "ch"}, {"SSUBSCRIBE", "ch"}, {"MONITOR"}}

// serveReplies starts a server that answers the commands of one client with the given replies, and
// returns the options for connecting to it.
func serveReplies(t *testing.T, replies ...string) Options {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		socket, err := l.Accept()
		if err != nil {
			return
		}
		defer socket.Close()
		c := respclient.New(socket, replyLimits)
		for _, text := range replies {
			if _, err := c.ReadReply(); err != nil { // A command is an array.
				return
			}
			fmt.Fprint(socket, text, "\r\n")
		}
	}()
	return Options{Host: "127.0.0.1", Port: l.Addr().(*net.TCPAddr).Port, Format: Raw, Repeat: 1}
}

func TestStreamRedirect(t *testing.T) {
	for code, replies := range map[string][]string{"MOVED": {"+target"}, "ASK": {"+OK", "+target"}} {
		o := serveReplies(t, fmt.Sprintf("-%s 1 127.0.0.1:%d", code, serveReplies(t, replies...).Port))
		o.Redirect, o.Strict = true, true
		var out strings.Builder
		err := Run(context.Background(), o, []string{"SSUBSCRIBE", "ch"}, &out, io.Discard)
		if out.String() != "target" || fmt.Sprint(err) != "Error: Server closed the connection" {
			t.Errorf("%s: printed %q, returned %v", code, &out, err)
		}
	}
}

// TestStreamError checks that an error reply is returned with -e, and printed without it.
func TestStreamError(t *testing.T) {
	const text = "NOAUTH Authentication required."
	for _, args := range streamCommands {
		for _, strict := range []bool{false, true} {
			o := serveReplies(t, "-"+text)
			o.Strict = strict
			var out strings.Builder
			err := Run(context.Background(), o, args, &out, io.Discard)
			if (err != nil) != strict || strict && err.Error() != text || strings.Contains(out.String(), text) == strict {
				t.Errorf("%s, strict %t: printed %q, returned %v", args, strict, &out, err)
			}
		}
	}
}
