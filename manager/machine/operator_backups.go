package machine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/backups"
	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/state"
)

// Backups of databases are package backups. Here is how it reaches the machines.

// Machine returns the number of this machine.
func (o Operator) Machine() int { return o.m.Machine() }

// Up reports whether a machine answers.
func (o Operator) Up(machine int) bool { return o.m.peers.Up(machine) }

// Runs reports whether a machine's manager knows a kind of job.
func (o Operator) Runs(machine int, kind state.ActionKind) bool {
	r := o.m.peers.Last(machine)
	return machine == o.m.Machine() || r != nil && slices.Contains(r.JobKinds, kind)
}

// Progress returns how far jobs are now.
func (o Operator) Progress(ctx context.Context) backups.Progress {
	return func(a *state.Action) jobs.Status { // machines are only asked if there is a job
		if at := o.m.Survey(ctx).Machines[a.Machine]; at != nil {
			return at.Jobs[a.ID]
		}
		return jobs.Status{}
	}
}

// Follows returns up to which revision a machine has done what the state says, as far as it has said so.
func (o Operator) Follows(machine int) int64 {
	if r := o.m.peers.Last(machine); r != nil {
		return r.Revision
	}
	return 0
}

// Infos returns what INFO says at the members of a database that answer.
func (o Operator) Infos(ctx context.Context, d *state.Database) (all []map[string]string) {
	now := o.m.Survey(ctx)
	for _, at := range d.Members {
		if r := now.Machines[at.Machine]; r != nil && r.Members[serverName(d.ID, at)] != nil {
			all = append(all, r.Members[serverName(d.ID, at)].Info)
		}
	}
	return all
}

// CreateDatabase stores that a database is wanted: see package requests.
func (o Operator) CreateDatabase(ctx context.Context, who string, id int, w state.Wanted, try bool, also ...requests.Also) (*state.Database, error) {
	return o.m.CreateDatabase(ctx, who, id, w, try, also...)
}

// Look has a machine with a copy of a database look at a place for backups: this one if it has any.
func (o Operator) Look(ctx context.Context, q *backups.Question) (string, error) {
	s := o.m.State()
	d := s.Databases[q.Database]
	home := 0
	if !q.Test {
		home = backups.Home(s, q.Database, o.Up)
	}
	if d == nil || home == o.m.Machine() || home == 0 && d.MemberOn(o.m.Machine()) != nil {
		return o.m.looker().Look(ctx, q)
	}
	members := o.Reachable(d)
	if len(members) == 0 && !q.Test && q.Location.Type != "mount_point" {
		return o.m.looker().Look(ctx, q) // a URL leads to the same place from here, and who has lost the machines needs the backups
	}
	text, err := "", errors.New("no machine with a replica of the database is responding")
	for _, at := range members {
		if home != 0 && at.Machine != home {
			continue
		}
		if err = o.m.peers.ask(ctx, s.Machines[at.Machine], http.MethodPost, "/place", q, &text); err == nil || ctx.Err() != nil {
			break
		}
		if strings.Contains(err.Error(), "404 page not found") {
			err = fmt.Errorf("node %d runs an earlier release that does not support backup locations: upgrade its manager first", at.Machine)
		}
	}
	return text, err
}

func (m *Manager) looker() *backups.Looker {
	return &backups.Looker{Dir: m.opt.Dir, Program: m.servers.Program()}
}

// servePlace looks at a place for another manager.
func (d door) servePlace(w http.ResponseWriter, r *http.Request) {
	q := &backups.Question{}
	err := json.NewDecoder(io.LimitReader(r.Body, maxMessage)).Decode(q)
	if err != nil || q.Location == nil {
		http.Error(w, "the request has no backup location", http.StatusBadRequest)
		return
	}
	text, err := d.looker().Look(r.Context(), q)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	answer(w, text)
}
