package transport

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

// TestRefusalOrder has several reasons against a command at once. The replies are those that redis-server 7.0.15 gave in the
// same state.
func TestRefusalOrder(t *testing.T) {
	type state struct {
		full, few, notSaved, loading, busy bool
		role                               Role
	}
	var now atomic.Pointer[state]
	now.Store(&state{})
	g := newFakeGroup(fsm.Options{})
	const busy = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
	_, addr := startServer(t, Options{Router: plainRouter{g}, NotSaved: func() bool { return now.Load().notSaved },
		Loading: func(int) bool { return now.Load().loading }, Role: func() Role { return now.Load().role },
		Busy: func() string {
			if now.Load().busy {
				return busy
			}
			return ""
		}})
	set := func(st state) {
		g.full.Store(st.full)
		g.refusal.Store(uint32(fsm.NoRefusal))
		if st.few {
			g.refusal.Store(uint32(fsm.FewReplicas))
		}
		now.Store(&st)
	}
	const replica, cut = IsReplica | RefusesWrites, IsReplica | RefusesWrites | MasterDown
	const writes, reads = `"#!lua\nreturn redis.call('set','k','v')"`, `"#!lua flags=no-writes\nreturn 1"`
	for _, c := range []struct {
		st         state
		send, want string // several commands, of which the last one's reply is compared
	}{
		{state{full: true, few: true}, "SET k v", "-OOM "},
		{state{full: true, notSaved: true}, "SET k v", "-OOM "},
		{state{full: true, few: true}, "DEL k", "-NOREPLICAS "}, // it needs no memory
		{state{full: true, few: true}, "EVAL " + writes + " 0", "-OOM "},
		{state{few: true, notSaved: true}, "SET k v", "-MISCONF "},
		{state{notSaved: true}, "PING", "-MISCONF "},
		{state{notSaved: true, role: replica}, "SET k v", "-MISCONF "},
		{state{notSaved: true, role: cut}, "PING", "-MISCONF "},
		{state{few: true, role: replica}, "SET k v", "-READONLY "},
		{state{full: true, role: replica}, "SET k v", "-READONLY "},
		{state{role: cut}, "SET k v", "-READONLY "},
		{state{role: cut}, "EVAL " + writes + " 0", "-READONLY "},
		{state{role: cut}, "EVAL " + reads + " 0", "-MASTERDOWN "},
		{state{few: true}, "EVAL " + writes + " 0", "-NOREPLICAS "},
		{state{few: true}, "EVAL " + reads + " 0", ":1"},
		{state{role: cut, loading: true}, "GET k", "-MASTERDOWN "},
		{state{loading: true, busy: true}, "GET k", "-LOADING "},
		{state{few: true, busy: true}, "SET k v", "-NOREPLICAS "},
		{state{full: true, busy: true}, "SET k v", "-BUSY "},
		{state{busy: true}, "GET", "-ERR wrong number"},
		// With subscriptions.
		{state{notSaved: true}, "SUBSCRIBE x\nSET k v", "-MISCONF "},
		{state{role: cut}, "SUBSCRIBE x\nGET k", "-ERR Can't execute 'get'"},
		{state{busy: true}, "SUBSCRIBE x\nGET k", "-BUSY "}, // SUBSCRIBE was refused, too
		// In transactions.
		{state{full: true}, "MULTI\nGET k", "-OOM "},
		{state{full: true}, "MULTI\nWATCH k", "-OOM "},
		{state{full: true}, "MULTI\nGET k\nSET k v", "-OOM "},
		{state{full: true}, "MULTI\nGET k\nEXEC", "-EXECABORT Transaction discarded because of previous errors."},
		{state{full: true}, "MULTI\nGET k\nDISCARD", "+OK"},
		{state{notSaved: true}, "MULTI\nPING", "-MISCONF "},
		{state{busy: true}, "MULTI\nEXEC", "-EXECABORT Transaction discarded because of: BUSY "},
	} {
		set(c.st)
		k := dial(t, addr)
		reply := ""
		for line := range strings.SplitSeq(c.send, "\n") {
			k.send(line)
			reply = k.one()
		}
		if !strings.HasPrefix(reply, c.want) {
			t.Errorf("%+v: %q replied %q, want %q", c.st, c.send, reply, c.want)
		}
		k.Close()
	}

	// The state changes while a transaction is open.
	for _, c := range []struct {
		st           state
		queued, want string
	}{
		{state{few: true}, "SET k v", "NOREPLICAS "},
		{state{full: true}, "SET k v", "OOM "},
		{state{few: true}, "EVAL " + writes + " 0", "NOREPLICAS "},
		{state{few: true}, "SET k v\nNOSUCH", "NOREPLICAS "},
		{state{role: replica}, "SET k v\nNOSUCH", "READONLY "},
	} {
		set(state{})
		k := dial(t, addr)
		for line := range strings.SplitSeq("WATCH k\nMULTI\n"+c.queued, "\n") {
			k.send(line)
			k.one()
		}
		query(t, addr, "SET k other") // the watch breaks, which comes last
		set(c.st)
		k.send("EXEC")
		if reply := k.one(); !strings.HasPrefix(reply, "-EXECABORT Transaction discarded because of: "+c.want) {
			t.Errorf("%+v: EXEC of %q replied %q", c.st, c.queued, reply)
		}
		k.Close()
	}
}

// one returns the next reply's first line, and skips a string or array behind it.
func (c *client) one() string {
	c.t.Helper()
	line, err := c.r.ReadString('\n')
	if err != nil {
		c.t.Fatal(err)
	}
	n := 0
	if line[0] == '*' || line[0] == '$' {
		for _, d := range strings.TrimSpace(line[1:]) {
			n = n*10 + int(d-'0')
		}
	}
	switch {
	case strings.HasPrefix(line[1:], "-1"):
	case line[0] == '*':
		for range n {
			c.one()
		}
	case line[0] == '$':
		if _, err := c.r.Discard(n + 2); err != nil {
			c.t.Fatal(err)
		}
	}
	return strings.TrimSpace(line)
}

// olderRouter is that of a cluster with a node of the release before.
type olderRouter struct{ plainRouter }

func (olderRouter) Level() rules.Level { return rules.Newest - 1 }

// TestCommandsBelowTheirLevel: a cluster has a command or an option when all of its nodes know it.
func TestCommandsBelowTheirLevel(t *testing.T) {
	table := NewTable()
	table.Add(&command.Spec{Name: "LATER", Arity: -2, Flags: command.Write}, Handler{Data: &fsm.Command{Level: rules.Newest, Write: func(c *fsm.WriteCall) { c.OK() }}})
	_, addr := startServer(t, Options{Table: table, Router: olderRouter{plainRouter{newFakeGroup(fsm.Options{})}}})
	c := dial(t, addr)
	c.send("LATER k", "MULTI", "LATER k", "EXEC")
	for _, want := range []string{"-ERR LATER needs feature level ", "+OK", "-ERR LATER needs feature level ", "-EXECABORT "} {
		if got := c.one(); !strings.HasPrefix(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

// TestAccessOfTable: what the table says of a command's access fits what runs it.
func TestAccessOfTable(t *testing.T) {
	for _, c := range fsm.Commands() {
		for _, c := range append([]*fsm.Command{c}, c.Sub...) {
			a := c.Access()
			script := c.ACL&command.Scripting != 0
			if c.RunsScript() != (a == command.AccessMayWrite) || !script && c.Write != nil != (a == command.AccessWrites) && len(c.Sub) == 0 {
				t.Errorf("%s: access %d", c.FullName(), a)
			}
		}
	}
}
