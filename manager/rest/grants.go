package rest

import (
	"encoding/json"

	"github.com/quorate/quorate/manager/state"
)

// A grant gives the users of a role an ACL in one database. PUT /v1/bdbs/{uid} is normally refused
// while another change to the database is in progress. This file recognizes the requests that
// change only grants, which are exempt, so that access can be granted or revoked even then.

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
