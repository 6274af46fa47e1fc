package core

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// TestNewestHasWithoutLeader checks that a node which has a change does not wait for a leader.
func TestNewestHasWithoutLeader(t *testing.T) {
	c := NewCore(Options{})
	c.slotMap = slots.NewControl(func(*slots.Map) {}, nil)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	if !(MapWriter{c}).NewestHas(ctx, func(*slots.Map) bool { return true }) || ctx.Err() != nil {
		t.Errorf("the change is not found at once: %v", ctx.Err())
	}
}

// TestProposeUntilKeepsUncertainty checks that a later attempt does not hide an unknown outcome.
func TestProposeUntilKeepsUncertainty(t *testing.T) {
	rejected := errors.New("the change was already made")
	for _, tc := range []struct{ first, last, want error }{
		{store.ErrUncertain, store.ErrNotLeader, store.ErrUncertain},
		{store.ErrUncertain, rejected, store.ErrUncertain},
		{store.ErrNotLeader, store.ErrNotLeader, store.ErrNotLeader},
		{store.ErrNotLeader, rejected, rejected},
	} {
		c, attempts := NewCore(Options{}), 0
		leadControl(t, c, func() error {
			if attempts++; attempts == 1 {
				return tc.first
			}
			c.control.Store(nil)
			c.EndTasks()
			return tc.last
		})
		err := MapWriter{c}.ProposeUntil(t.Context(), slots.Change{}, func(*slots.Map) bool { return false })
		if !errors.Is(err, tc.want) {
			t.Errorf("after %q and %q: got %v, want %v", tc.first, tc.last, err, tc.want)
		}
	}
}

// leadControl makes c the only member of a control group that replies to each change with result().
func leadControl(t *testing.T, c *Core, result func() error) {
	t.Helper()
	files, err := store.OpenFiles(t.TempDir(), false, c.Log)
	if err != nil {
		t.Fatal(err)
	}
	c.slotMap = slots.NewControl(func(*slots.Map) {}, nil)
	addr, link := raft.NewInmemTransport("")
	r, err := store.OpenReplica(store.ReplicaOptions{NodeID: "a", FSM: scriptedFSM{c.slotMap, result},
		Files: files, Transport: soleLink{link}, Logger: c.Log, Timeout: 50 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	if err := r.Bootstrap([]raft.Server{{ID: "a", Address: addr}}); err != nil {
		t.Fatal(err)
	}
	c.WaitUntil(t.Context(), func() bool { return r.Serving() != 0 })
	c.control.Store(r)
}

type scriptedFSM struct {
	raft.FSM
	result func() error
}

func (f scriptedFSM) Apply(*raft.Log) any { return f.result() }

type soleLink struct{ *raft.InmemTransport }

func (soleLink) SetHeartbeats(func(uint64, raft.ServerID) (uint64, bool)) {}

func (soleLink) AskStatus(raft.ServerID, raft.ServerAddress, time.Duration, func(store.Status, error)) {
}
