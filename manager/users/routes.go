package users

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
)

// Routes returns the REST routes for roles and ACLs.
func Routes(c Cluster) []*route.Route {
	a := api{c}
	return []*route.Route{
		{Pattern: "GET /v1/roles", Right: access.ViewRoles, Run: a.listRoles},
		{Pattern: "GET /v1/roles/{uid}", Right: access.ViewRoles, Run: a.getRole},
		{Pattern: "POST /v1/roles", Right: access.CreateRole, Tries: true, Run: a.createRole},
		{Pattern: "PUT /v1/roles/{uid}", Right: access.UpdateRole, Tries: true, Run: a.changeRole},
		{Pattern: "DELETE /v1/roles/{uid}", Right: access.DeleteRole, Run: a.deleteRole},
		{Pattern: "GET /v1/redis_acls", Right: access.ViewACLs, Run: a.listACLs},
		{Pattern: "GET /v1/redis_acls/{uid}", Right: access.ViewACLs, Run: a.getACL},
		{Pattern: "POST /v1/redis_acls", Right: access.CreateACL, Tries: true, Run: a.createACL},
		{Pattern: "PUT /v1/redis_acls/{uid}", Right: access.UpdateACL, Tries: true, Run: a.changeACL},
		{Pattern: "DELETE /v1/redis_acls/{uid}", Right: access.DeleteACL, Run: a.deleteACL},
	}
}

// api holds the handlers of these routes.
type api struct{ c Cluster }

func (a api) editor(r *route.Request) Editor { return Editor{Cluster: a.c, By: r.Who, Try: r.Try} }

// A resource lists the databases to which a role is limited.
type resource struct {
	Type string        `json:"type"`
	IDs  []json.Number `json:"uids"`
}

// showRole returns a role's API representation. It lists the users only if who may view users.
func showRole(who *access.Principal, s *state.State, r *state.Role) map[string]any {
	all := map[string]any{"uid": r.ID, "name": r.Name, "management": r.Management, "users": []string{}, "all_bdbs_redis_acl_uid": r.AllDatabases}
	if who.MayEverywhere(access.ViewUsers) {
		all["users"] = append([]string{}, UsersOf(s, r.ID)...)
	}
	if r.Databases != nil {
		ids := []string{}
		for _, id := range r.Databases {
			ids = append(ids, strconv.Itoa(id))
		}
		all["resources"] = []any{map[string]any{"type": "db", "uids": ids}}
	}
	return all
}

// readRole decodes a request into a function that edits a role. Omitted fields stay unchanged.
func readRole(r *route.Request) (func(*state.Role) error, error) {
	var in struct {
		Name         *string            `json:"name"`
		Management   *access.Management `json:"management"`
		Resources    *[]resource        `json:"resources"`
		AllDatabases *int               `json:"all_bdbs_redis_acl_uid"`
		// These read-only fields are ignored, so that a client can send back a response.
		ID    json.RawMessage `json:"uid"`
		Users json.RawMessage `json:"users"`
	}
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	var databases []int
	if in.Resources != nil {
		for _, one := range *in.Resources {
			if one.Type != "db" {
				return nil, state.Invalid("invalid_param", "resources: unknown type %.40q; expected \"db\"", one.Type)
			}
			databases = append([]int{}, databases...) // non-nil: empty means no databases, nil means all
			for _, text := range one.IDs {
				id, err := strconv.Atoi(text.String())
				if err != nil {
					return nil, route.Bad(fmt.Errorf("resources: %.40q is not a valid database ID", text.String()))
				}
				databases = append(databases, id)
			}
		}
	}
	return func(r *state.Role) error {
		if in.Name != nil {
			r.Name = *in.Name
		}
		if in.Management != nil {
			r.Management = *in.Management
		}
		if in.Resources != nil {
			r.Databases = databases
		}
		if in.AllDatabases != nil {
			r.AllDatabases = *in.AllDatabases
		}
		return nil
	}, nil
}

func (a api) listRoles(r *route.Request) (any, error) {
	all := []any{}
	for _, id := range slices.Sorted(maps.Keys(r.State.Roles)) {
		all = append(all, showRole(r.Who, r.State, r.State.Roles[id]))
	}
	return all, nil
}

func (a api) getRole(r *route.Request) (any, error) {
	id, err := r.Number("uid")
	if err != nil {
		return nil, err
	}
	if one := r.State.Roles[id]; one != nil {
		return showRole(r.Who, r.State, one), nil
	}
	return nil, notFound("role", id)
}

func (a api) createRole(r *route.Request) (any, error) {
	edit, err := readRole(r)
	if err != nil {
		return nil, err
	}
	one := state.Role{Management: access.None}
	if err := edit(&one); err != nil {
		return nil, err
	}
	made, s, err := a.editor(r).CreateRole(r.Context(), one)
	if err != nil {
		return nil, err
	}
	return showRole(r.Who, s, made), nil
}

func (a api) changeRole(r *route.Request) (any, error) {
	id, err := r.Number("uid")
	if err != nil {
		return nil, err
	}
	edit, err := readRole(r)
	if err != nil {
		return nil, err
	}
	now, s, err := a.editor(r).ChangeRole(r.Context(), id, edit)
	if err != nil {
		return nil, err
	}
	return showRole(r.Who, s, now), nil
}

func (a api) deleteRole(r *route.Request) (any, error) {
	id, err := r.Number("uid")
	if err != nil {
		return nil, err
	}
	return map[string]any{}, a.editor(r).DeleteRole(r.Context(), id)
}

// showACL returns an ACL's API representation.
func showACL(s *state.State, a *state.ACL) map[string]any {
	return map[string]any{"uid": a.ID, "name": a.Name, "acl": a.Rule, "used_by": UsedBy(s, a.ID)}
}

// readACL decodes a request into a function that edits an ACL. Omitted fields stay unchanged.
func readACL(r *route.Request) (func(*state.ACL), error) {
	var in struct {
		Name   *string         `json:"name"`
		Rule   *string         `json:"acl"`
		ID     json.RawMessage `json:"uid"` // ignored, like UsedBy
		UsedBy json.RawMessage `json:"used_by"`
	}
	if err := r.Decode(&in); err != nil {
		return nil, err
	}
	return func(a *state.ACL) {
		if in.Name != nil {
			a.Name = *in.Name
		}
		if in.Rule != nil {
			a.Rule = *in.Rule
		}
	}, nil
}

func (a api) listACLs(r *route.Request) (any, error) {
	all := []any{}
	for _, id := range slices.Sorted(maps.Keys(r.State.ACLs)) {
		all = append(all, showACL(r.State, r.State.ACLs[id]))
	}
	return all, nil
}

func (a api) getACL(r *route.Request) (any, error) {
	id, err := r.Number("uid")
	if err != nil {
		return nil, err
	}
	if one := r.State.ACLs[id]; one != nil {
		return showACL(r.State, one), nil
	}
	return nil, notFound("redis_acl", id)
}

func (a api) createACL(r *route.Request) (any, error) {
	edit, err := readACL(r)
	if err != nil {
		return nil, err
	}
	var one state.ACL
	edit(&one)
	made, s, err := a.editor(r).CreateACL(r.Context(), one)
	if err != nil {
		return nil, err
	}
	return showACL(s, made), nil
}

func (a api) changeACL(r *route.Request) (any, error) {
	id, err := r.Number("uid")
	if err != nil {
		return nil, err
	}
	edit, err := readACL(r)
	if err != nil {
		return nil, err
	}
	now, s, err := a.editor(r).ChangeACL(r.Context(), id, edit)
	if err != nil {
		return nil, err
	}
	return showACL(s, now), nil
}

func (a api) deleteACL(r *route.Request) (any, error) {
	id, err := r.Number("uid")
	if err != nil {
		return nil, err
	}
	return map[string]any{}, a.editor(r).DeleteACL(r.Context(), id)
}
