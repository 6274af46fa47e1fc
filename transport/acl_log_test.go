package transport

import (
	"encoding/base64"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/security"
)

// oneServer are the servers of other nodes, which answer at once.
type oneServer struct{ all map[string]*Server }

func (o *oneServer) Nodes() (all []string) {
	for name := range o.all {
		all = append(all, name)
	}
	return all
}
func (o *oneServer) Ask(node string, request []byte, _ time.Duration, done func([]byte, error)) {
	done(o.all[node].Answer(request))
}
func (o *oneServer) NodeOf(int64) string         { return "" }
func (o *oneServer) Subscribe(func() bool) error { return nil }
func (o *oneServer) Slow() string                { return "" }

// TestRefusalsOfAllNodes: where several nodes are one server, each knows what the others have refused.
func TestRefusalsOfAllNodes(t *testing.T) {
	there, _, _ := plainServer(t)
	here, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Others: &oneServer{map[string]*Server{"there": there}}})
	// What the others send has ages: it seems younger by the time that it was on its way, which is long on a busy machine.
	there.Users().Log.Add(security.Entry{Reason: security.Auth, Context: security.TopLevel, Object: "AUTH", Username: "ann", At: time.Now().Add(-time.Minute)})
	dial(t, addr).do("auth bob wrong", wrongPass)
	c := &Session{srv: here}
	c.initParts()
	names := func(most int) (all []string) {
		for _, e := range c.Refusals(most) {
			all = append(all, e.Username)
		}
		return all
	}
	if got := names(10); !slices.Equal(got, []string{"bob", "ann"}) {
		t.Errorf("refused were %q", got)
	}
	if got := names(1); !slices.Equal(got, []string{"bob"}) {
		t.Errorf("the last refused was %q", got)
	}
	c.ForgetRefusals()
	if n := len(names(10)) + len(there.Users().Log.Entries(-1)); n != 0 {
		t.Errorf("after RESET there are %d", n)
	}
}

// TestOperatorLog: the operator sees what one node has refused, and who has logged in since he first asked; nobody else does.
func TestOperatorLog(t *testing.T) {
	srv, _, addr := plainServer(t)
	if _, err := srv.Users().Set("ann", []string{"on", ">secret", "+@all"}); err != nil {
		t.Fatal(err)
	}
	ready := make(chan struct{}, 2)
	srv.opts.OperatorReady = func() { ready <- struct{}{} }
	operator, c := operatorOf(t, srv)(), dial(t, addr)
	c.do("auth ann secret", "+OK\r\n")
	operator.do("client operator-log logins", "$2\r\n[]\r\n")
	for range 3 {
		c.do("auth ann secret", "+OK\r\n")
	}
	c.do("auth ann wrong", wrongPass)
	if all := srv.Users().Logins.Entries(-1); len(all) != 1 || all[0].Count != 3 || all[0].Object != "127.0.0.1" {
		t.Errorf("who has logged in: %+v", all)
	}
	if text := string(security.Encode(srv.Users().Log.Entries(-1))); !strings.Contains(text, base64.StdEncoding.EncodeToString([]byte("ann"))) || strings.Contains(text, base64.StdEncoding.EncodeToString([]byte("wrong"))) {
		t.Errorf("the log is %s", text)
	}
	operator.do("client operator-log nothing", "-ERR syntax error\r\n")
	operator.do("client operator-ready", "+OK\r\n")
	c.do("client operator-ready", "-NOPERM only connections to quorate-operator-socket can confirm the users\r\n")
	c.do("client operator-log refused", "-NOPERM only connections to quorate-operator-socket can read this node's part of the log\r\n")
	if len(ready) != 1 {
		t.Errorf("the server has heard %d times that it may serve", len(ready))
	}
}
