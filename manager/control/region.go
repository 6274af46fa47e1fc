package control

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file has the step of creating or changing a database that sets up cross-region replication.
// Each region is a separate database with its own Raft groups. Region.Of is the address of the
// region to join, and is empty for the first one. An error of type Later tells the leading manager
// what the step is waiting for, and the step is then repeated.

// setUpRegion makes a database the first region, or waits until it has joined another. A new
// database also waits for the initial sync. Its servers initiate the join themselves.
func (b *Databases) setUpRegion(ctx context.Context, s *state.State, d *state.Database, at *state.Member) error {
	r := d.Wanted.Region
	now, err := b.regions(ctx, s, d, at)
	switch {
	case err != nil:
		return err
	case now == nil && r.Of == "":
		_, err := b.operate(ctx, s, d, at, []any{"REGIONS", "CREATE", r.Name})
		return err
	case now == nil:
		for _, member := range d.Members { // only the primary knows why the join fails
			if member != at && b.Machines.Up(member.Machine) {
				if _, err := b.regions(ctx, s, d, member); err != nil {
					return err
				}
			}
		}
		return Later("waiting for " + r.Of + " to admit this region")
	case d.Status == state.Pending && now.Role == "joining" && len(now.Regions) > 0:
		return Later(fmt.Sprintf("synced %d%% of the data from %s", 10*now.Regions[0].Slots/hashslot.Count*10, now.Home))
	}
	return nil
}

func (b *Databases) regions(ctx context.Context, s *state.State, d *state.Database, at *state.Member) (now *roster.Status, err error) {
	texts, err := b.command(ctx, s, d, at, []any{"REGIONS", "JSON"})
	if err != nil {
		return nil, errors.New(strings.TrimPrefix(err.Error(), "REGIONS: ERR "))
	}
	err = json.Unmarshal([]byte(texts[0]), &now)
	return now, err
}
