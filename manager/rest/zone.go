package rest

import (
	"context"
	"fmt"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// This file changes a machine's zone: its failure domain, such as a rack or data center, which the
// API calls rack_id. Rack-aware databases keep their replicas in different zones, so the change may
// move replicas.

// setZone answers PUT /v1/nodes/{uid}. The zone is the only field that can be changed.
func (a *api) setZone(r *request) (any, error) {
	id, err := r.machine()
	if err != nil {
		return nil, err
	}
	var in struct {
		Zone *string `json:"rack_id"`
	}
	if err := decodeAll(r.body, &in); err != nil {
		return nil, err
	}
	if in.Zone == nil {
		return nil, state.Invalid("missing_field", "rack_id is required")
	}
	warnings, err := a.m.SetZone(r.Context(), r.who.Name, id, *in.Zone)
	if err != nil {
		return nil, err
	}
	if missed := a.announceZone(r.Context(), id, *in.Zone); missed > 0 {
		warnings = append(warnings, fmt.Sprintf("%d of the machine's servers did not respond, and will report the new zone after their next start.", missed))
	}
	all := a.node(r.s, a.survey(r), id)
	all["rack_id"], all["notices"] = *in.Zone, orEmpty(warnings)
	return all, nil
}

// announceZone sets the zone on a machine's running servers, and returns how many it did not reach.
func (a *api) announceZone(ctx context.Context, machine int, zone string) (missed int) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	s := a.m.State()
	for _, d := range s.Databases {
		if member := d.RunsOn(machine); member != nil && member.Joined {
			if _, err := a.m.Operator().Operate(ctx, s, d, member, []any{"CONFIG", "SET", "availability-zone", zone}); err != nil {
				missed++
			}
		}
	}
	return missed
}
