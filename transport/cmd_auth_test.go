package transport

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/security"
)

// fakeDirectory knows users whose password is their name, each in the group of that name. It answers when gate is closed.
type fakeDirectory struct {
	users         *security.Users
	gate          chan struct{}
	asked, gaveUp atomic.Int64
}

func (d *fakeDirectory) On() bool { return true }

func (d *fakeDirectory) Login(ctx context.Context, name, password string) (u *security.User, refusal string, undecided bool) {
	d.asked.Add(1)
	select {
	case <-d.gate:
	case <-ctx.Done():
		d.gaveUp.Add(1)
		return nil, "ERR nobody waits", true
	}
	switch password {
	case name:
		u, _ = d.users.NewMember(name, func() []string { return []string{"group-" + name} })
	case "down":
		return nil, "TRYAGAIN nobody answers", true
	}
	return u, "", false
}

// withDirectory starts a server with users of its own, and a directory that answers at once unless the test makes another gate.
func withDirectory(t *testing.T) (addr string, s *Server, d *fakeDirectory, set func(name string, rules ...string)) {
	t.Helper()
	users := security.NewUsers(SecurityCommands(NewTable()))
	d = &fakeDirectory{users: users, gate: make(chan struct{})}
	s, addr = startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{Commands: users.Commands})}, Users: users, Directory: d})
	return addr, s, d, func(name string, rules ...string) {
		t.Helper()
		c, err := users.Set(name, rules)
		if err != nil {
			t.Fatal(err)
		}
		s.ApplyUsers(c, nil)
	}
}

// TestAuthByDirectory: who isn't one of the server's users logs in by the directory, and may do what his groups may at the moment.
func TestAuthByDirectory(t *testing.T) {
	addr, s, d, set := withDirectory(t)
	close(d.gate)
	set("local", "on", ">secret", "+@all", "~*")
	set("group-alice", "on", "+@all", "-flushall", "~a:*", "&a")
	c := dial(t, addr)
	c.do("auth local local", wrongPass) // the directory isn't asked
	c.do("auth alice bob", wrongPass)
	c.do("auth alice down", "-TRYAGAIN nobody answers\r\n")
	if d.asked.Load() != 2 || len(s.Users().Log.Entries(-1)) != 2 {
		t.Errorf("%d questions, %d entries in the log", d.asked.Load(), len(s.Users().Log.Entries(-1)))
	}
	c.do("auth alice alice", "+OK\r\n")
	c.do("set a:1 x", "+OK\r\n")
	c.do("set b:1 x", noPerm(oneKey))
	if e := s.Users().Log.Entries(1)[0]; e.Username != "alice" || e.Object != "b:1" {
		t.Errorf("%+v", e)
	}
	set("group-alice", "resetkeys", "~b:*")
	c.do("set b:1 x", "+OK\r\n")
	c.do("set a:1 x", noPerm(oneKey))
	c.do("multi", "+OK\r\n")
	c.do("auth bob bob", "+QUEUED\r\n")
	c.do("set b:2 x", "+QUEUED\r\n")
	c.do("exec", "*2\r\n-ERR an LDAP user cannot log in inside a transaction\r\n+OK\r\n")
	other, killer := dial(t, addr), dial(t, addr)
	other.do("hello 2 auth alice alice setname x", "*14\r\n$6\r\nserver\r\n")
	killer.do("client kill user nobody", ":0\r\n")
	killer.do("client kill user alice", ":2\r\n")
	c.closed()
	for _, end := range []func(){func() { set("group-alice", "resetchannels") }, func() { set("group-alice", "off") }} {
		set("group-alice", "on", "&a")
		c = dial(t, addr)
		c.do("auth alice alice", "+OK\r\n")
		c.do("subscribe a", "*3\r\n$9\r\nsubscribe\r\n$1\r\na\r\n:1\r\n")
		end()
		c.closed()
	}
}

// TestSlowDirectory: while one client waits for the directory others are served, and he can give up.
func TestSlowDirectory(t *testing.T) {
	addr, s, d, set := withDirectory(t)
	set("local", "on", ">secret", "+@all", "~*")
	set("group-alice", "on", "+@all", "~*")
	waiting, leaving, c := dial(t, addr), dial(t, addr), dial(t, addr)
	waiting.do("ping\r\nauth alice alice\r\nset k alice\r\nget k", "+PONG\r\n") // the answer doesn't wait for the AUTH
	leaving.do("auth bob bob\r\nset k bob\r\nping", "")
	eventually(t, "both wait", func() bool { return d.asked.Load() == 2 })
	c.do("auth local secret", "+OK\r\n")
	c.do("set k local", "+OK\r\n")
	leaving.Close()
	eventually(t, "the directory hears that nobody waits", func() bool { return d.gaveUp.Load() == 1 })
	eventually(t, "the session ends", func() bool { return s.Stats().Connected == 2 })
	c.do("get k", "$5\r\nlocal\r\n")
	close(d.gate)
	waiting.want("+OK\r\n+OK\r\n$5\r\nalice\r\n")
}

// TestCloseWhileDirectoryIsAsked: the server doesn't wait for the directory when it ends.
func TestCloseWhileDirectoryIsAsked(t *testing.T) {
	addr, s, d, _ := withDirectory(t)
	c := dial(t, addr)
	c.do("auth alice alice", "")
	eventually(t, "it waits", func() bool { return d.asked.Load() == 1 })
	if err := s.Close(t.Context()); err != nil {
		t.Error(err)
	}
	if d.gaveUp.Load() != 1 {
		eventually(t, "the directory hears of it", func() bool { return d.gaveUp.Load() == 1 })
	}
}
