package rest

import (
	"cmp"
	"maps"
	"net/http"
	"slices"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/backups"
	"github.com/quorate/quorate/manager/effects"
	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/survey"
)

// This file serves /v1/bdbs, Redis Enterprise's API for creating, reading, changing and deleting
// databases ("bdbs"). A change is validated and stored as the desired configuration (state.Wanted),
// and applied in the background. Until then, most other changes to that database are refused. A dry
// run stores nothing, and previews the effects of the change.

func (a *api) databases() {
	a.handle("GET /v1/bdbs", access.ViewDatabases, func(r *request) (any, error) {
		r.Request = r.WithContext(survey.ForRequest(r.Context()))
		all := []any{}
		for _, id := range r.s.DatabaseIDs() {
			all = append(all, a.described(r, r.s.Databases[id]))
		}
		return all, nil
	})
	a.handle("POST /v1/bdbs", access.CreateDatabase, func(r *request) (any, error) {
		w := defaults()
		saved, rest, err := backups.Split(r.body, r.who.How == access.Machine)
		if err != nil {
			return nil, err
		}
		if err := readWanted(rest, &w); err != nil {
			return nil, err
		}
		id, err := readID(r.body)
		if err != nil {
			return nil, err
		}
		if err := saved.Try(r.Context(), r.s, 0, a.m.Operator()); err != nil {
			return nil, err
		}
		d, err := a.m.CreateDatabase(r.Context(), r.who.Name, id, w, r.dryRun(), saved.Edit)
		all, err := a.shown(d, err, append(notices(nil, &w, 0), nameNotices(r.s, "", w.Name)...)...)
		if err == nil && r.dryRun() {
			all["effects"] = effects.OfNew(d)
		}
		return all, err
	})
	a.handle("POST /v1/bdbs/adopt", access.CreateDatabase, a.adopt)
	a.handle("GET /v1/bdbs/{uid}", access.ViewDatabases, func(r *request) (any, error) {
		d, err := r.database()
		if err != nil {
			return nil, err
		}
		all := a.described(r, d)
		if fields := r.URL.Query().Get("fields"); fields == "" || hasWord(fields, eventsField) || hasWord(fields, slowlogField) {
			maps.Copy(all, selectFields(a.directives(r, d), fields))
		}
		return all, nil
	})
	a.handle("PUT /v1/bdbs/{uid}", access.UpdateDatabase, func(r *request) (any, error) {
		id, err := readID(r.body)
		if err != nil {
			return nil, err
		}
		if is, err := r.number("uid"); err == nil && id != 0 && id != is {
			return nil, state.Invalid("invalid_param", "uid: the ID of database %d cannot be changed", is)
		}
		if grants, only := onlyGrants(r.body); only { // allowed even during another change
			id, err := r.number("uid")
			if err != nil {
				return nil, err
			}
			return a.shown(a.editor(r).Grant(r.Context(), id, grants))
		}
		saved, rest, err := backups.Split(r.body, r.who.How == access.Machine)
		if err != nil {
			return nil, err
		}
		if saved != nil {
			d, err := r.database()
			if err == nil {
				err = saved.Try(r.Context(), r.s, d.ID, a.m.Operator())
			}
			if err != nil {
				return nil, err
			}
			if backups.Alone(rest) && !r.dryRun() { // allowed even during another change
				return a.shown(saved.Store(r.Context(), a.m.Operator(), r.who.Name, d.ID))
			}
		}
		return a.edit(r, func(w *state.Wanted) error { return readWanted(rest, w) }, saved.Edit)
	})
	a.handle("DELETE /v1/bdbs/{uid}", access.DeleteDatabase, func(r *request) (any, error) {
		id, err := r.number("uid")
		if err != nil {
			return nil, err
		}
		return a.shown(a.m.DeleteDatabase(r.Context(), r.who.Name, id))
	})
	// Two passwords can be valid at once, so that clients can rotate them without downtime.
	for method, change := range map[string]func(all []string, one string) []string{
		http.MethodPut:    func(_ []string, one string) []string { return []string{one} },
		http.MethodPost:   func(all []string, one string) []string { return append(without(all, one), one) },
		http.MethodDelete: func(all []string, one string) []string { return without(all, one) },
	} {
		a.handle(method+" /v1/bdbs/{uid}/passwords", access.UpdateDatabase, func(r *request) (any, error) {
			var in struct {
				Password string `json:"password"`
			}
			if err := decode(r.body, &in); err != nil {
				return nil, err
			}
			if in.Password == "" {
				return nil, state.Invalid("missing_password", "password is required")
			}
			return a.edit(r, func(w *state.Wanted) error {
				all := change(w.Passwords, machine.HashPassword(in.Password))
				if method == http.MethodDelete && len(all) == len(w.Passwords) {
					return &state.Problem{Code: "password_not_found", Text: "the database does not have this password", Missing: true}
				}
				if method == http.MethodDelete && len(all) == 0 {
					return state.Invalid("cannot_delete_last_password", "removing the last password would let anyone connect: to allow that, set \"authentication_redis_pass\": \"\"")
				}
				w.Passwords = all
				return nil
			})
		})
	}
	a.handle("POST /v1/bdbs/{uid}/upgrade", access.UpgradeDatabase, func(r *request) (any, error) {
		id, err := r.number("uid")
		if err != nil {
			return nil, err
		}
		return a.shown(a.m.UpgradeDatabase(r.Context(), r.who.Name, id))
	})
	a.handle("GET /v1/bdbs/{uid}/availability", access.ViewDatabases, func(r *request) (any, error) {
		d, err := r.database()
		if err != nil {
			return nil, err
		}
		if why := a.m.Unavailable(r.Context(), d); why != "" {
			return nil, &state.Problem{Code: "no_quorum", Text: why}
		}
		return map[string]any{}, nil
	})
}

func without(all []string, one string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(p string) bool { return p == one })
}

// edit changes the database that the path names. change may be called more than once.
func (a *api) edit(r *request, change func(*state.Wanted) error, also ...requests.Also) (any, error) {
	id, err := r.number("uid")
	if err != nil {
		return nil, err
	}
	used, was, is := int64(0), state.Wanted{}, state.Wanted{}
	if d := r.s.Databases[id]; d != nil { // may be nil if it was just created through another machine
		was, is = d.Wanted, d.Wanted
		if change(&is) == nil && (r.dryRun() || shrinks(&was, &is)) {
			used = a.used(r, id)
		}
	}
	d, err := a.m.ChangeDatabase(r.Context(), r.who.Name, id, r.dryRun(), func(w *state.Wanted) error {
		was = *w
		if err := change(w); err != nil {
			return err
		}
		is = *w
		return fits(&was, &is, used)
	}, also...)
	all, err := a.shown(d, err, append(notices(&was, &is, used), nameNotices(r.s, was.Name, is.Name)...)...)
	if err == nil && r.dryRun() {
		before := *d // the same members, with the previous configuration
		before.Wanted = was
		all["effects"] = effects.Of(a.m.State(), &before, &is, used, a.m.Requests.Machines.Up)
	}
	return all, err
}

// described returns a database with its backup status and availability, filtered by ?fields=.
func (a *api) described(r *request, d *state.Database) map[string]any {
	all, fields := database(r.s, d), r.URL.Query().Get("fields")
	maps.Copy(all, backups.Shown(r.s, d.ID, a.m.Operator().Progress(r.Context())))
	why := a.m.Unserved(r.Context(), r.s, d)
	all["status_reason"], all["available"] = cmp.Or(d.Reason, why), created(d.Status) && why == ""
	return selectFields(all, fields)
}

// created reports whether a database's creation has succeeded. Until then, Unserved checks nothing.
func created(status state.Status) bool { return status != state.Pending && status != state.Failed }

// shown builds the response to a change of a database, with notices about its side effects.
func (a *api) shown(d *state.Database, err error, notices ...string) (map[string]any, error) {
	if err != nil {
		return nil, err
	}
	all := database(a.m.State(), d)
	maps.Copy(all, backups.Shown(a.m.State(), d.ID, nil))
	if notices != nil {
		all["notices"] = notices
	}
	return all, nil
}

// selectFields deletes the keys that are not in the comma-separated fields. "" keeps all keys.
func selectFields(all map[string]any, fields string) map[string]any {
	if fields != "" {
		for name := range all {
			if !hasWord(fields, name) {
				delete(all, name)
			}
		}
	}
	return all
}
