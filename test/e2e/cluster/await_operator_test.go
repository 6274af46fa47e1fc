package cluster

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/wire"
)

// TestAwaitOperator checks that a server with ACL users serves only its operator, until the
// operator confirms the users or the wait times out.
func TestAwaitOperator(t *testing.T) {
	t.Parallel()
	path := filepath.Join(e2e.SocketDir(t), "operator")
	args := []string{"--quorate-operator-socket", path, "--quorate-await-operator", "300", "--cluster-enabled", "yes"}
	addr, p := e2e.StartNode(t, args...)
	// A new server does not wait.
	e2e.AwaitConn(t, addr, nil, "ACL", "SETUSER", "ann", "on", ">secret", "+@all", "~*")
	e2e.Must(t, p.Kill())
	e2e.Must(t, p.Start())
	operator := e2e.AwaitConn(t, path, nil, "ACL", "DELUSER", "ann")
	client := e2e.Dial(t, addr, e2e.ReplyTimeout)
	client.Send("AUTH", "ann", "secret")
	e2e.Must(t, client.Flush())
	answered := make(chan wire.Reply, 1)
	go func() { // ends with the answer
		r, _ := client.Receive()
		answered <- r
	}()
	select {
	case r := <-answered:
		t.Errorf("a client is answered before the operator has spoken: %q", r.Raw)
	case <-time.After(200 * time.Millisecond):
	}
	e2e.Do(t, operator, "CLIENT", "OPERATOR-READY")
	if r := <-answered; !r.IsError() {
		t.Errorf("a removed user gets in: %q", r.Raw)
	}
	e2e.Must(t, p.Kill())
	p.SetArgs("--quorate-await-operator", "1")
	e2e.Must(t, p.Start())
	e2e.AwaitConn(t, addr, nil, "PING")
}
