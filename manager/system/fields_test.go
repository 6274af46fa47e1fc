package system

import (
	"encoding/json"
	"maps"
	"reflect"
	"testing"
	"time"

	"github.com/quorate/quorate/manager/state"
)

func sample(format int) *state.State {
	s := state.New("id", "cluster.local", time.Unix(0, 0))
	s.Format = format
	s.Cluster.Users["ann@example.com"] = &state.User{ID: 1, Email: "ann@example.com", Name: "Ann"}
	s.Cluster.Users["bob@example.com"] = &state.User{ID: 7, Email: "bob@example.com", Name: "Bob"}
	s.Cluster.Users["app"] = &state.User{ID: 9, Name: "app"}
	for _, u := range s.Cluster.Users {
		u.Roles = []int{state.Administrators}
	}
	s.Machines[1] = &state.Machine{ID: 1, Address: "10.0.0.1"}
	s.Metrics = &state.Metrics{Names: true}
	s.Actions = map[string]*state.Action{"node-1-remove": {ID: "node-1-remove", Kind: state.RemoveMachine, Machine: 1}}
	s.Databases[state.System] = &state.Database{ID: state.System, Members: []*state.Member{{ID: 1, Machine: 1}}}
	return s
}

// TestFields: a state comes back from the hash as it was, at each level, and with what this manager doesn't know.
func TestFields(t *testing.T) {
	for format := state.ObjectsInCluster; format <= state.Format; format++ {
		s := sample(format)
		s.Others = map[string]json.RawMessage{"plan:3": json.RawMessage(`{"name":"nightly"}`), "since": json.RawMessage(`"tomorrow"`)}
		all := fields(s)
		all["revision"] = "5"
		got, err := parseFields(maps.Clone(all))
		if err != nil {
			t.Fatal(err)
		}
		s.Revision = 5
		if want := s.Clone(); !reflect.DeepEqual(got, want) {
			t.Errorf("format %d:\n%+v\nwant\n%+v", format, got, want)
		}
		if _, apart := all["user:7"]; apart != (format >= state.UserObjects) || all["plan:3"] == "" {
			t.Errorf("format %d has the fields %v", format, all)
		}
	}
}

// TestRolesComeWithTheirLevel: when the level rises all users get the role that they had without one, and it is written down.
func TestRolesComeWithTheirLevel(t *testing.T) {
	all := fields(sample(state.UserObjects))
	all["revision"] = "5"
	was, err := parseFields(maps.Clone(all))
	if err != nil {
		t.Fatal(err)
	}
	is := was.Clone()
	is.Format = state.RoleObjects
	for name, text := range fields(is) {
		all[name] = text
	}
	now, err := parseFields(all)
	if err != nil {
		t.Fatal(err)
	}
	if !now.IsAdministrator(now.Cluster.User("Bob")) || all["role:4"] == "" || all["acl:3"] == "" {
		t.Errorf("users have lost their rights: %v", all)
	}
}

// TestOneUserChanges: a login from a new address writes its user, and nothing that a later manager could have put into another object.
func TestOneUserChanges(t *testing.T) {
	was := sample(state.Format)
	is := was.Clone()
	is.Cluster.Users["bob@example.com"].CameFrom("10.0.0.9")
	before := fields(was)
	for name, text := range fields(is) {
		if (before[name] != text) != (name == "user:7") {
			t.Errorf("%s: %s, was %s", name, text, before[name])
		}
	}
}
