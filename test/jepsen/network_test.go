package main

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/machines"
)

// TestStoredDelay checks that the network of a stored plan has its delay, also after a fault.
func TestStoredDelay(t *testing.T) {
	path := filepath.Join(t.TempDir(), "plan.json")
	if err := (&Plan{Nodes: 2, Delay: time.Millisecond}).write(path); err != nil {
		t.Fatal(err)
	}
	plan, err := readPlan(path)
	if err != nil || !strings.Contains(plan.String(), "1ms delay") {
		t.Fatalf("plan %v, %v", &plan, err)
	}
	if err := machines.DelayPossible(); err != nil {
		t.Skip(err)
	}
	network, err := newNetwork(plan.Nodes, plan.Delay)
	if err != nil {
		t.Fatal(err)
	}
	defer network.Close()
	if err := errors.Join(network.Slow(0), network.Lose(0, 1, 100), network.Heal()); err != nil {
		t.Fatal(err)
	}
	if got, err := network.RoundTrip(0, 1); err != nil || got < 2*time.Millisecond {
		t.Errorf("round trip %v, %v; want at least 2ms", got, err)
	}
}
