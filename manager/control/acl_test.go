package control

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/control/controltest"
	"github.com/quorate/quorate/manager/state"
)

// given is the user default with the passwords that a database is to have.
type given struct{ Users }

func (given) Default(w *state.Wanted) []string { return w.Passwords }
func (given) Limited(*state.Database) bool     { return true }

// TestSettle: a database that was away while its password changed is told the new one before anybody waits for a pause to end, and who waits hears of it.
func TestSettle(t *testing.T) {
	c := clustertest.New(t, 2)
	c.Set(t, func(s *state.State) {
		s.Leader, s.Term = c.Machine(), 1
		s.Databases[1] = &state.Database{ID: 1, Status: state.Changing, Wanted: state.Wanted{Passwords: []string{"#new"}}, Members: []*state.Member{{ID: 1, Machine: 2}}}
	})
	m := &controltest.Machines{Answer: func(*state.Database, *state.Member, []any) (string, error) { return "OK", nil }}
	m.SetAway(2, time.Hour)
	b := &Databases{Cluster: c, Machines: m, Users: given{}, Log: hclog.NewNullLogger()}
	l := &Leader{Cluster: c, Tasks: []Task{b.DefaultTask()}, Log: hclog.NewNullLogger()}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() { l.Run(ctx); close(ended) }()
	defer func() { cancel(); <-ended }()
	soon, late := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer late()
	if err := l.Settle(soon, 1); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("a database that is away knows its users: %v", err)
	}
	m.SetAway(2, 0)
	if err := l.Settle(t.Context(), 1); err != nil {
		t.Error(err)
	}
	if did := fmt.Sprint(m.Did()); !strings.Contains(did, "ACL SETUSER default #new") {
		t.Errorf("the database was told %s", did)
	}
	cancel() // Run would take the lead back.
	<-ended
	c.Set(t, func(s *state.State) { s.Leader = 2 })
	if err := l.Settle(t.Context(), 1); !errors.Is(err, ErrNotLeading) {
		t.Errorf("a manager that doesn't lead says %v", err)
	}
}

// TestDeposedLeaderSetsNoPassword checks that a step never uses the term of the next leader.
func TestDeposedLeaderSetsNoPassword(t *testing.T) {
	c := clustertest.New(t, 2)
	c.Set(t, func(s *state.State) {
		s.Leader, s.Term = 1, 1
		s.Databases[1] = &state.Database{ID: 1, Members: []*state.Member{{ID: 1, Machine: 2}}}
	})
	before := c.State()
	c.Set(t, func(s *state.State) { s.Leader, s.Term = 2, 2 })
	m := &controltest.Machines{Answer: func(*state.Database, *state.Member, []any) (string, error) { return "OK", nil }}
	b := &Databases{Cluster: c, Machines: m, Users: given{}}
	if err := b.DefaultTask().Step(t.Context(), before, 1); err == nil || len(m.Did()) > 0 {
		t.Errorf("sent %q, error %v", m.Did(), err)
	}
}
