package session

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// settingsField is the key of the session settings in the cluster state.
const settingsField = "sessions"

type settings struct {
	Minutes int `json:"minutes"`
}

// IdleFor returns the configured idle timeout of sessions, or Idle by default.
func IdleFor(s *state.State) time.Duration {
	c := settings{}
	if !s.Other(settingsField, &c) || c.Minutes < 1 {
		return Idle
	}
	return time.Duration(c.Minutes) * time.Minute
}

// CheckIdle validates an idle timeout.
func CheckIdle(minutes int) *state.Problem {
	if most := int(Longest.Minutes()); minutes < 1 || minutes > most {
		return state.Invalid("invalid_param", "cm_session_timeout_minutes: %d must be between 1 and %d", minutes, most)
	}
	return nil
}

// SetIdle sets the idle timeout. It applies to an existing session from its next renewal.
func SetIdle(ctx context.Context, c Cluster, who string, minutes int) error {
	if problem := CheckIdle(minutes); problem != nil {
		return problem
	}
	_, err := c.Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		was := IdleFor(s)
		if was == time.Duration(minutes)*time.Minute {
			return nil, nil
		}
		return []system.Event{{Type: events.ClusterUpdated, Text: fmt.Sprintf("cm_session_timeout_minutes %d, was %.0f", minutes, was.Minutes())}}, s.SetOther(settingsField, settings{minutes})
	})
	return err
}
