package rest

import (
	"encoding/json"

	"github.com/quorate/quorate/manager/state"
)

// grantsField is the database field that assigns ACLs to roles.
const grantsField = "roles_permissions"

// onlyGrants reports whether a request changes only a database's grants, and if so returns them.
func onlyGrants(body []byte) (all []state.Grant, only bool) {
	fields := map[string]json.RawMessage{}
	if json.Unmarshal(body, &fields) != nil || string(fields[grantsField]) == "null" {
		return nil, false
	}
	for name := range fields {
		if name != grantsField && name != "uid" {
			return nil, false
		}
	}
	return all, fields[grantsField] != nil && json.Unmarshal(fields[grantsField], &all) == nil
}
