package transport

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/fsm"
)

// TestRenewableFollowsAdmission compares Renewable with the reply that a client gets.
func TestRenewableFollowsAdmission(t *testing.T) {
	const admitted = "-LEASELOST"
	busy := func() string { return "BUSY script" }
	for name, c := range map[string]struct {
		o    Options
		want string
	}{
		"healthy":            {Options{}, admitted},
		"loading":            {Options{Loading: func(int) bool { return true }}, "-LOADING"},
		"not saved":          {Options{NotSaved: func() bool { return true }}, "-MISCONF"},
		"demoted":            {Options{Role: func() Role { return IsReplica | RefusesWrites | Demoted }}, "-READONLY"},
		"no master":          {Options{Role: func() Role { return IsReplica | MasterDown }}, "-MASTERDOWN"},
		"writable replica":   {Options{Role: func() Role { return IsReplica }}, admitted},
		"own shard busy":     {Options{Busy: busy, BusyShard: func(Group) bool { return true }}, "-BUSY"},
		"another shard busy": {Options{Busy: busy, BusyShard: func(Group) bool { return false }}, admitted},
	} {
		t.Run(name, func(t *testing.T) {
			g := newFakeGroup(fsm.Options{})
			c.o.Router = plainRouter{g}
			srv, addr := startServer(t, c.o)
			dial(t, addr).do("LEASE RENEW k 1", c.want)
			if got := srv.Renewable(g, time.Second); got != (c.want == admitted) {
				t.Errorf("Renewable is %v, but a client gets %s", got, c.want)
			}
		})
	}
}

// TestRenewableWithoutReply covers the states in which a client waits or cannot connect.
func TestRenewableWithoutReply(t *testing.T) {
	g := newFakeGroup(fsm.Options{})
	var routes atomic.Bool
	routes.Store(true)
	srv := New(Options{Router: plainRouter{g}, Table: NewTable(), Routes: routes.Load})
	defer srv.Close(context.Background())
	renewable := func() bool { return srv.Renewable(g, time.Second) }
	if renewable() {
		t.Error("renewable without a listener")
	}
	if _, err := srv.Listen("127.0.0.1:0"); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name       string
		begin, end func()
	}{
		{"held", srv.Hold, srv.Release},
		{"paused", func() { srv.pause.begin(time.Now().Add(time.Hour), false) }, srv.pause.end},
		{"not routing", func() { routes.Store(false) }, func() { routes.Store(true) }},
		{"closed", func() { srv.Close(context.Background()) }, func() {}},
	} {
		eventually(t, "renewals are admitted", renewable)
		if c.begin(); renewable() {
			t.Errorf("renewable while %s", c.name)
		}
		c.end()
	}
}

// TestSelectWhileBusy checks that a holder can reconnect during another shard's script, and that a
// single shard replies as Redis does.
func TestSelectWhileBusy(t *testing.T) {
	for partly, want := range map[bool]string{true: "+OK", false: "-BUSY"} {
		_, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})},
			Busy: func() string { return "BUSY script" }, PartlyBusy: func() bool { return partly }})
		dial(t, addr).do("SELECT 0", want)
	}
}

// fixedAnswer is another node that gives one answer to all requests. A leading "!" marks an error.
type fixedAnswer struct {
	Others
	text string
}

func (fixedAnswer) Nodes() []string { return []string{"other"} }

func (f fixedAnswer) Ask(_ string, _ []byte, _ time.Duration, done func([]byte, error)) {
	if text, failed := strings.CutPrefix(f.text, "!"); failed {
		done(nil, errors.New(text))
	} else {
		done([]byte(text), nil)
	}
}

// TestRenewableElsewhere checks which answers count, and that they expire.
func TestRenewableElsewhere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r renewals
		for _, c := range []struct {
			answer string
			want   bool
		}{{"+OK\r\n", true}, {"$-1\r\n", false}, {"!malformed request from another node", true}, {"!timeout", false}} {
			if got := r.admittedElsewhere(fixedAnswer{text: c.answer}, time.Second); got != c.want {
				t.Errorf("after %q: got %v", c.answer, got)
			}
			time.Sleep(time.Second)
		}
	})
}

// shortGroup is a shard that is above its memory limit.
type shortGroup struct{ Group }

func (shortGroup) Short() bool { return true }

// TestRenewalSkipsEviction checks that only reads ask for the memory usage, which a slow script in
// any shard delays. The other batches have no group, so asking it would panic.
func TestRenewalSkipsEviction(t *testing.T) {
	for name, g := range map[string]Group{"LEASE RENEW": nil, "SCRIPT KILL": nil, "GET": shortGroup{}} {
		b := batch{group: g}
		if b.add(&fsm.Op{Cmd: fsm.CommandOf(name)}, 0); b.evictsFirst() != (g != nil) {
			t.Errorf("%s: evictsFirst is %v", name, b.evictsFirst())
		}
	}
}
