package cluster_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/cluster/clustertest"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// TestPrecondition checks that the version is compared with the state that the commit replaces,
// even if this machine has not seen that state yet.
func TestPrecondition(t *testing.T) {
	c := clustertest.New(t, 3)
	version := func(s *state.State) string { return strconv.Itoa(s.Cluster.ReplaceAfter) }
	increment := func(ctx context.Context) error {
		_, err := c.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
			s.Cluster.ReplaceAfter++
			return []system.Event{}, nil
		})
		return err
	}
	ctx := cluster.WithPrecondition(t.Context(), "300", version)
	c.Database.Set(func(s *state.State) { s.Cluster.ReplaceAfter = 400 })
	if err := increment(ctx); !errors.Is(err, cluster.ErrStale) || version(c.State()) != "400" {
		t.Fatalf("after a concurrent change: %v, version %s", err, version(c.State()))
	}

	ctx = cluster.WithPrecondition(t.Context(), "400", version)
	c.Database.Set(func(s *state.State) { s.Cluster.Name = "unrelated" })
	if err := errors.Join(increment(ctx), increment(ctx)); err != nil || version(c.State()) != "402" {
		t.Fatalf("two changes of one request: %v, version %s", err, version(c.State()))
	}
	c.Database.Set(func(s *state.State) { s.Cluster.ReplaceAfter = 500 })
	if err := increment(ctx); err == nil || !strings.Contains(err.Error(), "only some fields") || version(c.State()) != "500" {
		t.Fatalf("a concurrent change during a request: %v, version %s", err, version(c.State()))
	}
}
