package sso

import (
	"context"
	"encoding/json"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Cluster gives access to the cluster's state.
type Cluster interface {
	State() *state.State
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
}

// Hidden replaces the client secret in responses. A request that sends it back keeps the secret.
const Hidden = "***"

// Routes returns the REST routes for the single sign-on settings. Permission to change these
// settings amounts to control over who becomes an administrator.
func Routes(c Cluster) []*route.Route {
	return []*route.Route{
		{Pattern: "GET /v1/cluster/sso", Right: access.ViewSSO, Run: func(r *route.Request) (any, error) { return Of(r.State).redacted(), nil }},
		{Pattern: "PUT /v1/cluster/sso", Right: access.ConfigureSSO, Tries: true, Run: func(r *route.Request) (any, error) { return configure(c, r) }},
		{Pattern: "DELETE /v1/cluster/sso", Right: access.ConfigureSSO, Run: func(r *route.Request) (any, error) {
			_, err := c.Change(r.Context(), r.Who.Name, func(s *state.State) ([]system.Event, error) {
				if Of(s) == nil {
					return nil, nil
				}
				return []system.Event{{Type: events.SignOnDeleted}}, s.SetOther(settingsField, nil)
			})
			return map[string]any{}, err
		}},
		{Pattern: "POST /v1/cluster/sso/test", Right: access.ConfigureSSO, Run: func(r *route.Request) (any, error) {
			steps, err := Test(r.Context(), r.State)
			if err != nil {
				return nil, err
			}
			return map[string]any{"steps": steps}, nil
		}},
	}
}

// configure updates the fields that the request contains, and returns the complete settings.
func configure(c Cluster, r *route.Request) (any, error) {
	if err := r.Decode(&Settings{}); err != nil {
		return nil, err
	}
	var now *Settings
	_, err := c.Change(r.Context(), r.Who.Name, func(s *state.State) ([]system.Event, error) {
		was := Of(s)
		if now = Of(s); now == nil {
			now = defaultSettings(s)
		}
		secret := now.OIDC.ClientSecret
		if err := json.Unmarshal(r.Body, now); err != nil {
			return nil, err
		}
		if now.OIDC.ClientSecret == Hidden {
			now.OIDC.ClientSecret = secret
		}
		now.Service.Login, now.Service.Callback = "", ""
		if problem := now.check(&s.Cluster); problem != nil {
			return nil, problem
		}
		text := describeChanges(was, now)
		if text == "" || r.Try {
			return nil, nil
		}
		return []system.Event{{Type: events.SignOnUpdated, Text: text}}, s.SetOther(settingsField, now)
	})
	if err != nil {
		return nil, err
	}
	return now.redacted(), nil
}
