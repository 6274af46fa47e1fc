package security

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// logCount counts the occurrences of a text in a node's log.
func logCount(t *testing.T, c *harness.Cluster, node int, text string) int {
	t.Helper()
	log, err := os.ReadFile(c.Node(node).LogPath())
	e2e.Must(t, err)
	return strings.Count(string(log), text)
}

// awaitLog waits until each given node has logged a text the given number of times.
func awaitLog(t *testing.T, c *harness.Cluster, text string, times int, nodes ...int) {
	t.Helper()
	for _, i := range nodes {
		e2e.Eventually(t, fmt.Sprintf("node %d logs %q %d times", i, text, times), func() error {
			if got := logCount(t, c, i, text); got < times {
				return fmt.Errorf("%d times", got)
			}
			return nil
		})
	}
}

const formerForgotten = "the previous one is no longer accepted"

// TestSecretChanges sets and changes masterauth under load, first with CONFIG SET on each node and
// then with restarts. No write is lost, and no node keeps the previous secret.
func TestSecretChanges(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	c := e2e.StartLoopbackCluster(t)
	l := e2e.StartLoad(t, c.Addrs(), 4, "secret", nil)
	l.Wait(100)
	for n, secret := range []string{"first", "second"} {
		for i := range c.Len() {
			e2e.Text(t, c.Addr(i), "CONFIG", "SET", "masterauth", secret)
			l.Wait(50)
		}
		awaitLog(t, c, formerForgotten, n+1, 0, 1, 2)
		l.Wait(100)
	}
	l.Mu.Lock()
	if len(l.Refused) > 0 || len(l.Unknown) > 0 {
		t.Logf("while the secret changed, refused: %v, unknown: %v", l.Refused, l.Unknown)
	}
	l.Mu.Unlock()
	for i := range c.Len() {
		e2e.Must(t, c.Terminate(i))
		c.Node(i).SetArgs("--masterauth", "third")
		e2e.Must(t, c.Node(i).Start())
		e2e.Must(t, c.WaitReady(ctx))
		l.Wait(50)
	}
	for i := range c.Len() { // The last node had no other node to wait for when it started.
		e2e.Eventually(t, "only the present secret is kept", func() error {
			text, err := os.ReadFile(filepath.Join(c.Node(i).Dir(), "quorate-data", "masterauth.json"))
			if err != nil || strings.Contains(string(text), "third") || strings.Count(string(text), `",`) > 1 {
				return fmt.Errorf("%s, %v", text, err)
			}
			return nil
		})
	}
	l.Wait(100)
	l.Finish()
	e2e.AwaitEqualReplicas(t, c)
}

// TestForgottenSecret checks that a node with a missing or wrong masterauth gets no data, and that
// both sides log the reason.
func TestForgottenSecret(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	c := e2e.StartLoopbackCluster(t, "--masterauth", "right")
	e2e.Must(t, c.Terminate(2))
	e2e.Must(t, c.Wipe(2)) // It restarts as an unknown node.
	for secret, reason := range map[string]string{"": "authentication failed: masterauth is set on the accepting node but not on the connecting node", "wrong": "wrong secret: masterauth differs"} {
		before := logCount(t, c, 2, "waiting to form or join a cluster")
		c.Node(2).SetArgs("--masterauth", secret)
		e2e.Must(t, c.Node(2).Start())
		awaitLog(t, c, "waiting to form or join a cluster", before+1, 2)
		awaitLog(t, c, reason, 1, 0, 2)
		e2e.Must(t, c.Terminate(2))
	}
	c.Node(2).SetArgs()
	e2e.Must(t, c.Node(2).Start())
	e2e.Must(t, c.WaitReady(context.Background()))
	for i := range c.Len() {
		if n := logCount(t, c, i, "right"); n != 0 {
			t.Errorf("the log of node %d has the secret", i)
		}
	}
}

// greetPeer starts a handshake on a node's peer port and returns the whole response.
func greetPeer(t *testing.T, addr string) string {
	t.Helper()
	host, port, err := net.SplitHostPort(addr)
	e2e.Must(t, err)
	n, err := strconv.Atoi(port)
	e2e.Must(t, err)
	conn, err := net.Dial("tcp", net.JoinHostPort(host, strconv.Itoa(n+10000)))
	e2e.Must(t, err)
	defer conn.Close()
	nonce := "\x00\x01" + strings.Repeat("n", 32)
	_, err = fmt.Fprintf(conn, "QPEER\x01\x01\x00\x01x%c%s", len(nonce), nonce)
	e2e.Must(t, err)
	e2e.Must(t, conn.SetReadDeadline(time.Now().Add(e2e.ReplyTimeout)))
	answer, err := io.ReadAll(conn)
	e2e.Must(t, err)
	return string(answer)
}

// TestSecureLinks enables and disables TLS between nodes, one node at a time under load. It then
// starts a node whose certificate is from the same CA but names no member.
func TestSecureLinks(t *testing.T) {
	t.Parallel()
	ca := e2e.NewCA(t, "CA")
	c := e2e.StartLoopbackCluster(t)
	l := e2e.StartLoad(t, c.Addrs(), 4, "tls", nil)
	l.Wait(100)
	var files []string
	for i, arg := range ca.Directives(t, "redis-node") {
		if i%2 == 0 {
			arg = strings.TrimPrefix(arg, "--")
		}
		files = append(files, arg)
	}
	set := append([]string{"CONFIG", "SET"}, files...)
	if _, err := e2e.Ask(c.Addr(0), append(set, "tls-cluster", "yes")...); err == nil || !strings.Contains(err.Error(), "has no certificate") {
		t.Errorf("TLS that the others don't know: %v", err)
	}
	for i := range c.Len() {
		e2e.Text(t, c.Addr(i), set...)
	}
	for _, on := range []string{"yes", "no", "yes"} {
		for i := range c.Len() {
			e2e.Text(t, c.Addr(i), "CONFIG", "SET", "tls-cluster", on)
			l.Wait(50)
		}
		l.Wait(100)
	}
	for i := range c.Len() {
		if answer := greetPeer(t, c.Addr(i)); !strings.Contains(answer, "TLS is required: tls-cluster is yes") {
			t.Errorf("node %d answers %q to a connection without TLS", i, answer)
		}
	}
	l.Finish()
	e2e.Must(t, c.Terminate(2))
	e2e.Must(t, c.Wipe(2))
	c.Node(2).SetArgs(append(ca.Directives(t, "client"), "--tls-cluster", "yes")...)
	e2e.Must(t, c.Node(2).Start())
	awaitLog(t, c, "the certificate of client does not name a member", 1, 0, 2)
	e2e.Must(t, c.Terminate(2))
	c.Node(2).SetArgs(append(ca.Directives(t, "redis-node"), "--tls-cluster", "yes")...)
	e2e.Must(t, c.Node(2).Start())
	e2e.Must(t, c.WaitReady(context.Background()))
}
