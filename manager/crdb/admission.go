package crdb

import (
	"context"
	"slices"

	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/rules"
)

// This file keeps a removed cluster from rejoining an Active-Active database. Such a database has
// an instance in each of several clusters, and the instances replicate as regions that authenticate
// with a shared secret. An order is a manager's request to run one operation on an instance.
//
// A removed cluster still knows the secret of the regions. So from the first removal on, the servers
// admit only the database's instances (REGIONS ADMIT). The list is set before an instance is removed,
// and extended before a new one is created. The servers pass it on to each other.

// admitted returns the regions that may join after an order, or nil if it does not change them.
func admitted(o *order, r *record) (names []string) {
	instances := o.CRDB.Instances
	switch {
	case o.CRDB.LastID == len(instances): // none has been removed
		return nil
	case o.Do == doTry && (o.DryRun || o.CRDB.LastID == r.LastID): // it adds none
		return nil
	case o.Do == doClose:
		instances = r.Instances
	}
	for _, in := range instances {
		if !slices.Contains(o.Regions, in.Region) {
			names = append(names, in.Region)
		}
	}
	return names
}

// restrict tells an instance's servers which regions may join.
func (v *Service) restrict(ctx context.Context, o *order, r *record, d *state.Database) error {
	names := admitted(o, r)
	if len(names) == 0 {
		return nil
	}
	now, err := v.regions(ctx, d)
	switch {
	case err != nil && o.Do != doRemove:
		return nil // settings can change while a database is down; it gets the list from the others
	case err != nil:
		return err
	case !rules.Level(now.Level).Has(rules.RegionRemovals), now.Role == "given-up":
		return nil
	}
	command := []any{"REGIONS", "ADMIT"}
	for _, name := range names {
		command = append(command, name)
	}
	_, err = v.command(ctx, d, command)
	return err
}
