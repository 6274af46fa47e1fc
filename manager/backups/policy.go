package backups

import (
	"context"
	"fmt"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// usualMost is how many backups run at the same time in a cluster, and mostOfAll how many can.
const (
	usualMost = 4
	mostOfAll = 100
)

// policyField has what people have said about all backups of a cluster.
const policyField = "backup_policy"

// Policy is that.
type Policy struct {
	Most int `json:"max_simultaneous_backups,omitempty"` // 0: as usual
}

// most returns how many backups may run at the same time.
func most(s *state.State) int {
	p := Policy{}
	if s.Other(policyField, &p); p.Most > 0 {
		return p.Most
	}
	return usualMost
}

// ShownPolicy returns the fields of the cluster's policy that are about backups.
func ShownPolicy(s *state.State) map[string]any {
	return map[string]any{"max_simultaneous_backups": most(s)}
}

// Changer edits the state.
type Changer interface {
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
}

// SetMost changes how many backups may run at the same time. Those that run go on.
func SetMost(ctx context.Context, c Changer, who string, n int) (*state.State, error) {
	if n < 1 || n > mostOfAll {
		return nil, state.Invalid("invalid_param", "max_simultaneous_backups: %d must be between 1 and %d", n, mostOfAll)
	}
	return c.Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		was := most(s)
		if n == was {
			return nil, nil
		}
		return []system.Event{{Type: events.ClusterUpdated, Text: fmt.Sprintf("max_simultaneous_backups %d, was %d", n, was)}}, s.SetOther(policyField, &Policy{Most: n})
	})
}
