package machine

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/backups"
	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/servers"
	"github.com/quorate/quorate/manager/state"
)

// Package backups schedules the backups of databases and reports their status, but has no
// connections to other machines. These methods of Operator, the manager's interface for feature
// packages, tell it what the machines report and inspect backup locations for it.

// Runs reports whether a machine's manager supports a kind of job.
func (o Operator) Runs(machine int, kind state.ActionKind) bool {
	r := o.peers.Last(machine)
	return machine == o.core.Machine() || r != nil && slices.Contains(r.JobKinds, kind)
}

// Progress returns a function that looks up a job's current status.
func (o Operator) Progress(ctx context.Context) backups.Progress {
	return func(a *state.Action) jobs.Status { // The machines are queried only if there is a job.
		if at := o.surveyor.Survey(ctx).Machines[a.Machine]; at != nil {
			return at.Jobs[a.ID]
		}
		return jobs.Status{}
	}
}

// Follows returns the state revision that a machine last reported as applied.
func (o Operator) Follows(machine int) int64 {
	if r := o.peers.Last(machine); r != nil {
		return r.Revision
	}
	return 0
}

// Infos returns the INFO fields of the responding members of a database.
func (o Operator) Infos(ctx context.Context, d *state.Database) (all []map[string]string) {
	now := o.surveyor.Survey(ctx)
	for _, at := range d.Members {
		if r := now.Machines[at.Machine]; r != nil && r.Members[serverName(d.ID, at)] != nil {
			all = append(all, r.Members[serverName(d.ID, at)].Info)
		}
	}
	return all
}

// Look inspects a backup location from a machine that has a replica of the database, preferably
// this one.
func (o Operator) Look(ctx context.Context, q *backups.Question) (string, error) {
	s := o.core.State()
	d := s.Databases[q.Database]
	home := 0
	if !q.Test {
		home = backups.Home(s, q.Database, o.Up)
	}
	if d == nil || home == o.core.Machine() || home == 0 && d.MemberOn(o.core.Machine()) != nil {
		return newLooker(o.core.opt.Dir, o.servers).Look(ctx, q)
	}
	members := o.Reachable(d)
	if len(members) == 0 && !q.Test && q.Location.Type != "mount_point" {
		// A URL works from any machine, and backups matter most when the replicas are lost.
		return newLooker(o.core.opt.Dir, o.servers).Look(ctx, q)
	}
	text, err := "", errors.New("no machine with a replica of the database is responding")
	for _, at := range members {
		if home != 0 && at.Machine != home {
			continue
		}
		if err = o.peers.ask(ctx, s.Machines[at.Machine], http.MethodPost, "/place", q, &text); err == nil || ctx.Err() != nil {
			break
		}
		if strings.Contains(err.Error(), "404 page not found") {
			err = fmt.Errorf("node %d runs an earlier release that does not support backup locations: upgrade its manager first", at.Machine)
		}
	}
	return text, err
}

func newLooker(dir string, set *servers.Set) *backups.Looker {
	return &backups.Looker{Dir: dir, Program: set.Program()}
}
