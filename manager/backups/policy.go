package backups

import (
	"context"
	"fmt"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// The default and the highest limit on concurrent backups in a cluster.
const (
	defaultConcurrency = 4
	maxConcurrency     = 100
)

// policyField is the state field that holds the Policy.
const policyField = "backup_policy"

// Policy holds the cluster-wide backup settings.
type Policy struct {
	Most int `json:"max_simultaneous_backups,omitempty"` // 0: defaultConcurrency
}

// concurrency returns how many backups may run at the same time.
func concurrency(s *state.State) int {
	p := Policy{}
	if s.Other(policyField, &p); p.Most > 0 {
		return p.Most
	}
	return defaultConcurrency
}

// ShownPolicy returns the fields of the cluster's policy that are about backups.
func ShownPolicy(s *state.State) map[string]any {
	return map[string]any{"max_simultaneous_backups": concurrency(s)}
}

// Changer edits the state.
type Changer interface {
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
}

// SetMost sets the limit on concurrent backups. Running backups are not affected.
func SetMost(ctx context.Context, c Changer, who string, n int) (*state.State, error) {
	if n < 1 || n > maxConcurrency {
		return nil, state.Invalid("invalid_param", "max_simultaneous_backups: %d must be between 1 and %d", n, maxConcurrency)
	}
	return c.Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		was := concurrency(s)
		if n == was {
			return nil, nil
		}
		return []system.Event{{Type: events.ClusterUpdated, Text: fmt.Sprintf("max_simultaneous_backups %d, was %d", n, was)}}, s.SetOther(policyField, &Policy{Most: n})
	})
}
