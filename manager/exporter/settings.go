package exporter

import (
	"context"
	"fmt"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Changer edits the state.
type Changer interface {
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
}

// Set changes the exporter's settings in the cluster state.
func Set(ctx context.Context, c Changer, who string, edit func(*state.Metrics)) (*state.State, error) {
	return c.Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		now := state.Metrics{}
		if s.Metrics != nil {
			now = *s.Metrics
		}
		was := now
		edit(&now)
		if now == was {
			return nil, nil
		}
		s.Metrics = &now
		return []system.Event{{Type: events.ClusterUpdated, Text: fmt.Sprintf("metrics on port %d: login required: %t, database names included: %t", Port, now.Login, now.Names)}}, nil
	})
}
