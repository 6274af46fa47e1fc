package session

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// settingsField is the object in the state that says how long sessions last without a request; without it they last for Idle.
const settingsField = "sessions"

type settings struct {
	Minutes int `json:"minutes"`
}

// IdleFor returns how long sessions last without a request of their users.
func IdleFor(s *state.State) time.Duration {
	c := settings{}
	if !s.Other(settingsField, &c) || c.Minutes < 1 {
		return Idle
	}
	return time.Duration(c.Minutes) * time.Minute
}

// CheckIdle returns what is wrong with a number of minutes, nil if nothing is.
func CheckIdle(minutes int) *state.Problem {
	if most := int(Longest.Minutes()); minutes < 1 || minutes > most {
		return state.Invalid("invalid_param", "cm_session_timeout_minutes: %d must be between 1 and %d", minutes, most)
	}
	return nil
}

// SetIdle changes that. Sessions that there are have it from the next renewal on.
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
