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

// Backups of databases are package backups. Here is how it reaches the machines.

// Runs reports whether a machine's manager knows a kind of job.
func (o Operator) Runs(machine int, kind state.ActionKind) bool {
	r := o.peers.Last(machine)
	return machine == o.core.Machine() || r != nil && slices.Contains(r.JobKinds, kind)
}

// Progress returns how far jobs are now.
func (o Operator) Progress(ctx context.Context) backups.Progress {
	return func(a *state.Action) jobs.Status { // machines are only asked if there is a job
		if at := o.surveyor.Survey(ctx).Machines[a.Machine]; at != nil {
			return at.Jobs[a.ID]
		}
		return jobs.Status{}
	}
}

// Follows returns up to which revision a machine has done what the state says, as far as it has said so.
func (o Operator) Follows(machine int) int64 {
	if r := o.peers.Last(machine); r != nil {
		return r.Revision
	}
	return 0
}

// Infos returns what INFO says at the members of a database that answer.
func (o Operator) Infos(ctx context.Context, d *state.Database) (all []map[string]string) {
	now := o.surveyor.Survey(ctx)
	for _, at := range d.Members {
		if r := now.Machines[at.Machine]; r != nil && r.Members[serverName(d.ID, at)] != nil {
			all = append(all, r.Members[serverName(d.ID, at)].Info)
		}
	}
	return all
}

// Look has a machine with a copy of a database look at a place for backups: this one if it has any.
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
		return newLooker(o.core.opt.Dir, o.servers).Look(ctx, q) // a URL leads to the same place from here, and who has lost the machines needs the backups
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
