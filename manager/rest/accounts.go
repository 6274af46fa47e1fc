package rest

import (
	"cmp"
	"net/http"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/machine"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/users"
)

// accounts adds the routes for users that exist in only one database: those created for
// applications, and those that came with an adopted server. Redis Enterprise has no such routes,
// because all its users are cluster-wide.
func (a *api) accounts() {
	m := machine.Accounts{Manager: a.m}
	a.handle("GET /v1/bdbs/{uid}/users", access.ViewDatabases, func(r *request) (any, error) {
		d, err := r.database()
		if err != nil {
			return nil, err
		}
		all := []any{}
		for _, c := range d.Clients {
			all = append(all, client(r.s, c))
		}
		brought, err := m.List(r.Context(), d.ID)
		for _, u := range brought {
			status := "active"
			if u.Off {
				status = "off"
			}
			all = append(all, map[string]any{"name": u.Name, "status": status, "open_to_all": u.Open && !u.Off, "acl": u.Rules, "adopted": true})
		}
		return all, err
	})
	a.handle("POST /v1/bdbs/{uid}/users", access.UpdateDatabase, func(r *request) (any, error) {
		d, err := r.database()
		if err != nil {
			return nil, err
		}
		in := clientFields{ACL: state.FullAccess}
		if err := decodeAll(r.body, &in); err != nil {
			return nil, err
		}
		drawn := ""
		if in.Password == "" {
			if drawn, err = users.Draw(); err != nil {
				return nil, err
			}
		}
		if err := a.editor(r).CreateClient(r.Context(), d.ID, in.Name, in.ACL, cmp.Or(in.Password, drawn)); err != nil {
			return nil, err
		}
		all := map[string]any{"name": in.Name, "redis_acl_uid": in.ACL}
		if drawn != "" && !r.dryRun() { // a generated password is returned only once
			all["password"] = drawn
		}
		return all, nil
	})
	a.handle("PUT /v1/bdbs/{uid}/users/{name}", access.UpdateDatabase, func(r *request) (any, error) {
		d, err := r.database()
		if err != nil {
			return nil, err
		}
		var in clientFields
		if err := decodeAll(r.body, &in); err != nil {
			return nil, err
		}
		name := r.PathValue("name")
		if d.Client(name) == nil {
			if in.ACL != 0 {
				return nil, state.Invalid("invalid_param", "redis_acl_uid: user %.80q came from an adopted server and keeps its own ACL rules", name)
			}
			return map[string]any{}, m.SetPassword(r.Context(), r.who.Name, d.ID, name, in.Password)
		}
		if in.ACL == 0 && in.Password == "" {
			return nil, state.Invalid("missing_password", "password or redis_acl_uid is required")
		}
		if in.ACL != 0 {
			err = a.editor(r).SetClientACL(r.Context(), d.ID, name, in.ACL)
		}
		if err == nil && in.Password != "" {
			err = a.editor(r).SetClientPassword(r.Context(), d.ID, name, in.Password)
		}
		return map[string]any{}, err
	})
	a.handle("DELETE /v1/bdbs/{uid}/users/{name}", access.UpdateDatabase, func(r *request) (any, error) {
		d, err := r.database()
		if err != nil {
			return nil, err
		}
		name := r.PathValue("name")
		if d.Client(name) == nil {
			return map[string]any{}, m.Remove(r.Context(), r.who.Name, d.ID, name)
		}
		return map[string]any{}, a.editor(r).DeleteClient(r.Context(), d.ID, name)
	})
	// Two passwords can be valid at once, so that applications can rotate them without downtime.
	for _, method := range []string{http.MethodPost, http.MethodDelete} {
		a.handle(method+" /v1/bdbs/{uid}/users/{name}/passwords", access.UpdateDatabase, func(r *request) (any, error) {
			d, err := r.database()
			if err != nil {
				return nil, err
			}
			var in struct {
				Password string `json:"password"`
			}
			if err := decodeAll(r.body, &in); err != nil {
				return nil, err
			}
			if method == http.MethodDelete {
				return map[string]any{}, a.editor(r).RemoveClientPassword(r.Context(), d.ID, r.PathValue("name"), in.Password)
			}
			all, drawn := map[string]any{}, ""
			if in.Password == "" {
				if drawn, err = users.Draw(); err != nil {
					return nil, err
				}
				all["password"] = drawn
			}
			return all, a.editor(r).AddClientPassword(r.Context(), d.ID, r.PathValue("name"), cmp.Or(in.Password, drawn))
		})
	}
}

// clientFields is the request body for creating or changing a database user.
type clientFields struct {
	Name     string `json:"name"`
	Password string `json:"password"`
	ACL      int    `json:"redis_acl_uid"`
}

// client returns the API representation of a database user.
func client(s *state.State, c *state.Client) map[string]any {
	rule, name := "", ""
	if one := s.ACLs[c.ACL]; one != nil {
		rule, name = one.Rule, one.Name
	}
	return map[string]any{"name": c.Name, "status": "active", "open_to_all": false, "acl": rule, "redis_acl_uid": c.ACL, "redis_acl_name": name, "adopted": false,
		"passwords": len(c.Passwords), "created_time": timestamp(c.Created)}
}
