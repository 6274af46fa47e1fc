package node

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/settings"
	"github.com/quorate/quorate/slots"
)

// followers keep what the nodes of a cluster have in force.
type followers struct {
	mu      sync.Mutex
	inForce []map[string][]byte
	cannot  map[int]string // a directive that a node refuses
}

func (f *followers) follow(i int, n *Node) {
	n.Settings.FollowSettings(0, func(s *slots.Settings) map[string]string {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.inForce[i] = maps.Clone(s.Values)
		if name := f.cannot[i]; s.Values[name] != nil {
			return map[string]string{name: "not here"}
		}
		return nil
	}, func(values map[string][]byte) error {
		if values["unknown"] != nil {
			return errors.New("no such directive")
		}
		return nil
	})
}

// has reports whether all running nodes have a value in force.
func (f *followers) has(c *cluster, name, value string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, n := range c.nodes {
		if n != nil && string(f.inForce[i][name]) != value {
			return false
		}
	}
	return true
}

func startFollowing(t *testing.T) (*cluster, *followers) {
	c, f := startCluster(t, 3), &followers{inForce: make([]map[string][]byte, 3), cannot: map[int]string{}}
	for i, n := range c.nodes {
		f.follow(i, n)
	}
	c.wait("the cluster serves", c.serves)
	for _, n := range c.nodes {
		c.wait("settings are shared", n.Settings.SharesSettings)
	}
	return c, f
}

// set changes a setting as the server does: again when another change was faster.
func (c *cluster) set(by int, name, value string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	for {
		n := c.nodes[by]
		revision := n.Settings.SettingsRevision()
		err := n.Settings.SetSettings(ctx, slots.Settings{Revision: revision + 1, Values: map[string][]byte{name: []byte(value)}})
		if !errors.Is(err, slots.ErrSettingsChanged) {
			return err
		}
		if !core.Poll(ctx, func() bool { return n.Settings.SettingsRevision() > revision }) {
			return ctx.Err()
		}
	}
}

// TestSettingsOfCluster: what was set at one node all have when the answer comes, changes at the same time all count, and a node
// that was away has them before it leads.
func TestSettingsOfCluster(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c, f := startFollowing(t)
		for n := range 30 {
			if err := c.set(n%3, "a", fmt.Sprint(n)); err != nil {
				t.Fatal(err)
			}
			if !f.has(c, "a", fmt.Sprint(n)) {
				t.Fatalf("change %d is made, and a node doesn't have it", n)
			}
		}
		var changes sync.WaitGroup
		for n := range 12 {
			changes.Go(func() {
				if err := c.set(n%3, fmt.Sprint("b", n), "x"); err != nil {
					t.Error(err)
				}
			})
		}
		changes.Wait()
		for n := range 12 {
			if !f.has(c, fmt.Sprint("b", n), "x") {
				t.Errorf("change %d is lost", n)
			}
		}

		c.stop(1)
		if err := c.set(0, "a", "while one was away"); err != nil {
			t.Fatal(err)
		}
		c.start(1)
		f.follow(1, c.nodes[1])
		c.wait("the node leads again", func() bool { return len(c.nodes[1].Router.Led()) > 0 })
		if !f.has(c, "a", "while one was away") {
			t.Error("it leads by the settings before")
		}

		// What a node can't take.
		if err := c.nodes[0].Settings.CheckSettings(t.Context(), map[string][]byte{"unknown": nil}); err != nil {
			t.Errorf("a value of nothing: %v", err)
		}
		if err := c.nodes[0].Settings.CheckSettings(t.Context(), map[string][]byte{"unknown": []byte("x")}); err == nil {
			t.Error("nobody says that it can't take a value")
		}
		f.mu.Lock()
		f.cannot[2] = "c"
		f.mu.Unlock()
		refused, unable := (*SettingsRefusedError)(nil), c.nodes[2].Self()
		if err := c.set(0, "c", "x"); !errors.As(err, &refused) || refused.Directive != "c" || refused.Node != unable.Addr() {
			t.Errorf("a node refuses, and the answer is %v", err)
		}
	})
}

// TestRefusedSettingIsRetried expects a node to apply a refused setting without another change.
func TestRefusedSettingIsRetried(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c, f := startFollowing(t)
		f.mu.Lock()
		f.cannot[2] = "a"
		f.mu.Unlock()
		if err := c.set(0, "a", "x"); !errors.As(err, new(*SettingsRefusedError)) {
			t.Fatal(err)
		}
		f.mu.Lock()
		delete(f.cannot, 2)
		f.mu.Unlock()
		c.wait("the setting is applied", func() bool { return len(settings.RefusedForTest(&c.nodes[2].Settings)) == 0 })
	})
}

// TestSettingsWithoutMajority: a change is refused or its outcome said to be unknown, and not made twice.
func TestSettingsWithoutMajority(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c, f := startFollowing(t)
		if err := c.set(0, "a", "1"); err != nil {
			t.Fatal(err)
		}
		c.stop(1)
		c.stop(2)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := c.nodes[0].Settings.SetSettings(ctx, slots.Settings{Revision: 2, Values: map[string][]byte{"a": []byte("2")}})
		if !errors.Is(err, ErrSettingsNotMade) && !errors.Is(err, ErrSettingsUncertain) {
			t.Errorf("alone: %v", err)
		}
		for _, i := range []int{1, 2} {
			c.start(i)
			f.follow(i, c.nodes[i])
		}
		c.wait("the cluster serves", c.serves)
		if err := c.set(0, "b", "1"); err != nil {
			t.Error(err)
		}
		if !f.has(c, "a", "1") && !f.has(c, "a", "2") {
			t.Error("the nodes disagree")
		}
	})
}

// TestSlowKeyDerivation checks that a committed secret is reported as changed even if the nodes
// are still deriving keys from it when the caller's time limit expires.
func TestSlowKeyDerivation(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 3)
		ctx := &expiring{Context: t.Context(), done: make(chan struct{})}
		var deriving sync.WaitGroup
		deriving.Add(len(c.nodes))
		derived := make(chan struct{})
		for _, n := range c.nodes {
			n.Settings.FollowSettings(0, func(*slots.Settings) map[string]string {
				deriving.Done()
				select {
				case <-derived:
				case <-t.Context().Done():
				}
				return nil
			}, func(map[string][]byte) error { return nil })
		}
		c.wait("the cluster serves", c.serves)
		c.wait("settings are shared", c.nodes[0].Settings.SharesSettings)
		go func() {
			deriving.Wait()
			close(ctx.done)
			time.AfterFunc(settings.SettingsTimeoutForTest, func() { close(derived) }) // The duration of the derivation.
		}()
		change := slots.Settings{Revision: 1, Secrets: map[string][][]byte{"masterauth": {[]byte("sealed")}}}
		if err := c.nodes[0].Settings.SetSettings(ctx, change); err != nil {
			t.Fatal(err)
		}
		for i, n := range c.nodes {
			if got := n.Settings.SettingsRevision(); got != 1 {
				t.Errorf("node %d has applied revision %d, want 1", i, got)
			}
		}
	})
}

// expiring is a context whose deadline passes when done is closed.
type expiring struct {
	context.Context
	done chan struct{}
}

func (e *expiring) Done() <-chan struct{} { return e.done }

func (e *expiring) Err() error {
	select {
	case <-e.done:
		return context.DeadlineExceeded
	default:
		return nil
	}
}
