package transport

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/panics"
)

// faultyGroup passes each batch to a function before it returns.
type faultyGroup struct {
	*fakeGroup
	after func(u *fsm.Unit)
}

func (g *faultyGroup) Do(u *fsm.Unit) error {
	err := g.fakeGroup.Do(u)
	g.after(u)
	return err
}

// panickingServer starts a server with a connection command BOOM and a read BOOMREAD that panic.
// Its shard panics after a batch whose last command has the first key "boom". After the command
// BREAK, the tracking of keys panics.
func panickingServer(t *testing.T) (*Server, string) {
	table := NewTable(
		&Command{Spec: command.Spec{Name: "BOOM", Arity: 1}, Run: func(*Session, [][]byte) { panic(panics.Provoked("command")) }},
		&Command{Spec: command.Spec{Name: "BREAK", Arity: 1}, Run: func(s *Session, _ [][]byte) {
			s.srv.tracker.mu.Lock()
			defer s.srv.tracker.mu.Unlock()
			s.srv.tracker.keys = nil
			s.OK()
		}})
	read := &fsm.Command{Spec: command.Spec{Name: "BOOMREAD", Arity: 1},
		Read: func(*fsm.ReadCall) { panic(panics.Provoked("read")) }}
	table.Add(&read.Spec, Handler{Data: read})
	g := &faultyGroup{newFakeGroup(fsm.Options{}), func(u *fsm.Unit) {
		if args := u.Ops[len(u.Ops)-1].Args; len(args) > 1 && string(args[1]) == "boom" {
			panic(panics.Provoked("shard"))
		}
	}}
	return startServer(t, Options{Router: plainRouter{g}, Table: table})
}

// TestPanicInReadClosesOnlyItsConnection checks that the client gets no error reply, and that all
// that its session held is released.
func TestPanicInReadClosesOnlyItsConnection(t *testing.T) {
	for name, lines := range map[string][]string{
		"pipeline":    {"GET k", "BOOMREAD"},
		"transaction": {"WATCH k", "MULTI", "GET k", "BOOMREAD", "EXEC"},
		"subscriber":  {"HELLO 3", "SUBSCRIBE news", "CLIENT TRACKING ON BCAST", "BOOMREAD"},
	} {
		t.Run(name, func(t *testing.T) {
			srv, addr := panickingServer(t)
			other, c, before := dial(t, addr), dial(t, addr), panics.Count()
			other.do("PING", "+PONG\r\n")
			c.send(lines...)
			replies, err := io.ReadAll(c.r)
			if errors.Is(err, os.ErrDeadlineExceeded) || strings.Contains("\n"+string(replies), "\n-") {
				t.Fatalf("got %q, %v; want a closed connection without an error reply", replies, err)
			}
			eventually(t, "the session is gone", func() bool { return srv.Stats().Connected == 1 })
			if got := panics.Count() - before; got != 1 {
				t.Errorf("%d panics counted", got)
			}
			other.do("PUBLISH news x", ":0\r\n")
			other.do("RPUSH list x", ":1\r\n")
		})
	}
}

// TestOtherPanicsEndTheProcess sends each request to a server in a child process.
func TestOtherPanicsEndTheProcess(t *testing.T) {
	const child = "QUORATE_TEST_PANICKING_REQUEST"
	if request := os.Getenv(child); request != "" {
		_, addr := panickingServer(t)
		everything(t, addr, request)
		return
	}
	for request, want := range map[string]string{
		"BOOM\r\n":                             panics.Provoked("command").Error(),
		"MULTI\r\nSET k v\r\nBOOM\r\nEXEC\r\n": panics.Provoked("command").Error(),
		"SET boom v\r\n":                       panics.Provoked("shard").Error(),
		// The read would recover, but it has reached the tracker, which all sessions share.
		"CLIENT TRACKING ON\r\nBREAK\r\nMULTI\r\nGET k\r\nEXEC\r\n": "shared state may be inconsistent",
	} {
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), child+"="+request)
		out, _ := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != 2 || !strings.Contains(string(out), want) {
			t.Errorf("%q: %v, want exit status 2 and %q:\n%s", request, cmd.ProcessState, want, out)
		}
	}
}
