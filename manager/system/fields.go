package system

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/state"
)

// This file converts between the managers' shared state and the Redis hash that stores it. Each
// object has its own field, such as "database:3", so that a change writes only the objects that it
// affects. The layout depends on State.Format, a level that rises only when all managers support
// it, so older managers can read the hash during a rolling upgrade.

// singletonFields are the known hash fields whose names do not have the form KIND:ID.
var singletonFields = map[string]bool{"format": true, "term": true, "leader": true, "cluster": true, "revision": true, "metrics": true}

// fields encodes a state as hash fields with JSON values. The commit script writes the revision.
func fields(s *state.State) map[string]string {
	all := map[string]string{}
	put := func(name string, v any) {
		b, err := json.Marshal(v)
		if err != nil {
			panic(fmt.Sprintf("system: %v", err)) // every field can be marshaled
		}
		all[name] = string(b)
	}
	put("format", s.Format)
	put("term", s.Term)
	put("leader", s.Leader)
	cluster := s.Cluster
	// Below RoleObjects, users' roles are implied. Omitting them makes each user's encoding change
	// when the level rises, so that Commit writes the roles then.
	if s.Format < state.RoleObjects {
		cluster.Users = withoutRoles(cluster.Users)
	}
	if s.Format >= state.UserObjects {
		for _, u := range cluster.Users {
			put("user:"+strconv.Itoa(u.ID), u)
		}
		cluster.Users = nil
	}
	if s.Format >= state.RoleObjects {
		for id, r := range s.Roles {
			put("role:"+strconv.Itoa(id), r)
		}
		for id, a := range s.ACLs {
			put("acl:"+strconv.Itoa(id), a)
		}
	}
	put("cluster", &cluster)
	for id, m := range s.Machines {
		put("machine:"+strconv.Itoa(id), m)
	}
	for id, d := range s.Databases {
		put("database:"+strconv.Itoa(id), d)
	}
	for id, a := range s.Actions {
		put("action:"+id, a)
	}
	if s.Metrics != nil {
		put("metrics", s.Metrics)
	}
	for name, text := range s.Others {
		all[name] = string(text)
	}
	return all
}

func withoutRoles(users map[string]*state.User) map[string]*state.User {
	all := map[string]*state.User{}
	for name, u := range users {
		plain := *u
		plain.Roles = nil
		all[name] = &plain
	}
	return all
}

// parseFields decodes the hash into a state. Unknown fields go to State.Others.
func parseFields(all map[string]string) (*state.State, error) {
	top, others := map[string]json.RawMessage{}, map[string]json.RawMessage{}
	objects := map[string]map[string]json.RawMessage{"machine": {}, "database": {}, "user": {}, "action": {}, "role": {}, "acl": {}}
	for name, text := range all {
		kind, id, _ := strings.Cut(name, ":")
		switch {
		case singletonFields[name]:
			top[name] = json.RawMessage(text)
		case objects[kind] != nil && id != "":
			objects[kind][id] = json.RawMessage(text)
		default:
			others[name] = json.RawMessage(text)
		}
	}
	var err error
	join := func(name string, v any) {
		b, failed := json.Marshal(v)
		if failed != nil && err == nil {
			err = failed
		}
		top[name] = b
	}
	join("machines", objects["machine"])
	join("databases", objects["database"])
	join("actions", objects["action"])
	join("roles", objects["role"])
	join("acls", objects["acl"])
	join("others", others)
	if users := objects["user"]; len(users) > 0 {
		cluster, err := withUsers(top["cluster"], users)
		if err != nil {
			return nil, fmt.Errorf("read the state: %w", err)
		}
		top["cluster"] = cluster
	}
	b, failed := json.Marshal(top)
	if err == nil {
		err = failed
	}
	if err != nil {
		return nil, fmt.Errorf("read the state: %w", err)
	}
	return state.Parse(b)
}

// withUsers inserts the users into the JSON object cluster, indexed by User.Key.
func withUsers(cluster json.RawMessage, users map[string]json.RawMessage) (json.RawMessage, error) {
	parts, named := map[string]json.RawMessage{}, map[string]json.RawMessage{}
	if err := json.Unmarshal(cluster, &parts); err != nil {
		return nil, err
	}
	for _, text := range users {
		var u state.User
		if err := json.Unmarshal(text, &u); err != nil {
			return nil, err
		}
		named[u.Key()] = text
	}
	all, err := json.Marshal(named)
	if err != nil {
		return nil, err
	}
	parts["users"] = all
	return json.Marshal(parts)
}
