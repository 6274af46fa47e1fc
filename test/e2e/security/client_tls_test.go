package security

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/certs"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestClientTLSSwitched checks that the clients of a running server can switch to TLS one by one on
// the same port, while the nodes use certificates of another CA. A client certificate does not
// authenticate a node.
func TestClientTLSSwitched(t *testing.T) {
	t.Parallel()
	inner, outer := e2e.NewCA(t, "inner"), e2e.NewCA(t, "outer")
	links := func(a *e2e.CA) []string {
		args := a.Directives(t, "redis-node")
		for i := 0; i < len(args); i += 2 {
			args[i] = "--quorate-peer-" + strings.TrimPrefix(args[i], "--")
		}
		return append(args, "--tls-cluster", "yes")
	}
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true})
	// Arguments are set per node, so that one node can get different ones later.
	for i := range c.Len() {
		e2e.Must(t, c.Terminate(i))
		e2e.Must(t, c.Wipe(i))
		c.Node(i).SetArgs(links(inner)...)
	}
	for i := range c.Len() {
		e2e.Must(t, c.Node(i).Start())
	}
	e2e.Must(t, c.WaitReady(context.Background()))
	at := c.Addr(0)
	e2e.Text(t, at, "SET", "k", "1")
	if _, err := e2e.Ask(at, "CONFIG", "SET", "quorate-client-tls", "optional"); err == nil {
		t.Error("there is TLS without a certificate")
	}
	set := []string{"CONFIG", "SET", "tls-auth-clients", "no", "quorate-client-tls", "optional"}
	for i, arg := range outer.Directives(t, "redis") {
		if i%2 == 0 {
			arg = strings.TrimPrefix(arg, "--")
		}
		set = append(set, arg)
	}
	old := e2e.Dial(t, at, e2e.ReplyTimeout)
	e2e.Do(t, old, set...)
	client, err := certs.Client(certs.Identity{}, certs.Trust{File: outer.File("ca.crt")}, "")
	e2e.Must(t, err)
	secure := func() {
		t.Helper()
		conn, err := tls.DialWithDialer(&net.Dialer{Timeout: e2e.ReplyTimeout}, "tcp", at, client)
		e2e.Must(t, err)
		defer conn.Close()
		e2e.Must(t, conn.SetDeadline(time.Now().Add(e2e.ReplyTimeout)))
		_, err = io.WriteString(conn, "GET k\r\n")
		e2e.Must(t, err)
		got := make([]byte, 7)
		if _, err := io.ReadFull(conn, got); err != nil || string(got) != "$1\r\n1\r\n" {
			t.Errorf("over TLS: %q, %v", got, err)
		}
	}
	secure()
	e2e.Text(t, at, "GET", "k")
	e2e.Do(t, old, "CONFIG", "SET", "quorate-client-tls", "required")
	secure()
	if _, err := e2e.Ask(at, "GET", "k"); err == nil {
		t.Error("a client without TLS is served")
	}
	e2e.Do(t, old, "CONFIG", "SET", "quorate-client-tls", "no")
	e2e.Text(t, at, "GET", "k")

	e2e.Must(t, c.Terminate(2))
	e2e.Must(t, c.Wipe(2))
	const waiting, joined = "waiting to form or join a cluster", "this node belongs to a cluster"
	waits, joins := logCount(t, c, 2, waiting), logCount(t, c, 2, joined)
	c.Node(2).SetArgs(links(outer)...)
	e2e.Must(t, c.Node(2).Start())
	awaitLog(t, c, waiting, waits+1, 2)
	// The previous node at this address counts as up until the failure detector's timeout.
	e2e.Eventually(t, "the address of the node with a client's certificate is down", func() error {
		members, err := e2e.Members(at)
		if err == nil && members[c.Addr(2)].Up {
			return fmt.Errorf("members: %v", members)
		}
		return err
	})
	if logCount(t, c, 2, joined) != joins {
		t.Error("a node with a client's certificate has joined")
	}
	e2e.Must(t, c.Terminate(2))
	c.Node(2).SetArgs(links(inner)...)
	e2e.Must(t, c.Node(2).Start())
	awaitLog(t, c, joined, joins+1, 2)
	e2e.Must(t, c.WaitReady(context.Background()))
}
