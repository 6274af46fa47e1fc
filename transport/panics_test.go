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
	"github.com/quorate/quorate/resp"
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

// panickingServer starts a server with a command BOOM that runs boom, and a shard that panics
// after a batch whose last command has the first key "boom".
func panickingServer(t *testing.T, boom func(*Session, [][]byte)) (*Server, string) {
	table := NewTable(&Command{Spec: command.Spec{Name: "BOOM", Arity: 1}, Run: boom})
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

// TestPanicClosesOnlyItsConnection checks that the client gets no error reply, and that all that
// its session held is released.
func TestPanicClosesOnlyItsConnection(t *testing.T) {
	for name, lines := range map[string][]string{
		"command":     {"BOOM"},
		"transaction": {"WATCH k", "MULTI", "SET k v", "BOOM", "EXEC"},
		"subscriber":  {"HELLO 3", "SUBSCRIBE news", "CLIENT TRACKING ON BCAST", "BOOM"},
		"write":       {"SET boom v"},
		"blocked":     {"BLPOP boom list 0"},
		"read":        {"GET k", "BOOMREAD"},
	} {
		t.Run(name, func(t *testing.T) {
			srv, addr := panickingServer(t, func(*Session, [][]byte) { panic(panics.Provoked("command")) })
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
			other.do("LLEN list", ":1\r\n") // no abandoned waiter took the element
		})
	}
}

// TestPanicUnderLockExits checks in a child process that a panic under the lock of a push queue
// ends the process.
func TestPanicUnderLockExits(t *testing.T) {
	const child = "QUORATE_TEST_PANIC_UNDER_LOCK"
	if os.Getenv(child) != "" {
		_, addr := panickingServer(t, func(s *Session, _ [][]byte) {
			s.out.queue.notify(&message{write: func(*resp.Writer) { panic(panics.Provoked("message")) }})
		})
		everything(t, addr, "BOOM\r\n")
		return
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), child+"=yes")
	out, _ := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != 2 || !strings.Contains(string(out), "notify may have left shared state") {
		t.Errorf("%v, want exit status 2 with the reason:\n%s", cmd.ProcessState, out)
	}
}
