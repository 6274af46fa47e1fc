package rest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/access"
)

// who may use each route, as the reference of Redis Enterprise has it: V is every role but none, M db_member, cluster_member and admin, U user_manager
// and admin, A admin, L all but db_viewer and none, D of these all but cluster_viewer, O everybody for himself, and - needs no login: a machine that is in no
// cluster yet has nobody who could have one, one that joins proves a password, and so does who logs in. Another cluster proves one, or has a database's key.
const who = `
- GET /v1/bootstrap
- POST /v1/bootstrap/join
- POST /v1/bootstrap/{action}
- POST /v1/session
O DELETE /v1/session
- GET /v1/cluster/sso/login
- GET /v1/cluster/sso/callback
U GET /v1/cluster/sso
A PUT /v1/cluster/sso
A DELETE /v1/cluster/sso
A POST /v1/cluster/sso/test
A POST /v1/bootstrap/recover_cluster
V GET /v1/cluster
A PUT /v1/cluster
V GET /v4/cluster/health
V GET /v4/db/{uid}/health
V GET /v1/cluster/authority
A POST /v1/cluster/authority/{action}
V GET /v1/license
V GET /v1/modules
L GET /v1/logs
V GET /v1/nodes
V GET /v1/nodes/status
A PUT /v1/nodes/{uid}
V GET /v1/commands
V GET /v1/bdbs/{uid}/data
V POST /v1/bdbs/{uid}/data/commands
V POST /v1/bdbs/{uid}/data/keys
V POST /v1/bdbs/{uid}/data/sample
V GET /v1/cluster/alerts
V GET /v1/cluster/alerts/{alert}
A POST /v1/cluster/alerts/test
V GET /v4/cluster/alerts
V GET /v1/nodes/alerts
V GET /v1/nodes/alerts/{uid}
V GET /v1/nodes/alerts/{uid}/{alert}
V GET /v1/bdbs/alerts
V GET /v1/bdbs/alerts/{uid}
V GET /v1/bdbs/alerts/{uid}/{alert}
M POST /v1/bdbs/alerts/{uid}
D GET /v1/bdbs/{uid}/logs
D GET /v1/bdbs/{uid}/slowlog
M DELETE /v1/bdbs/{uid}/slowlog
V GET /v1/bdbs/{uid}/regions
M POST /v1/bdbs/{uid}/regions/secret
M POST /v1/bdbs/{uid}/regions/{action}
V GET /v1/crdbs
M POST /v1/crdbs
V GET /v1/crdbs/{guid}
M PATCH /v1/crdbs/{guid}
M DELETE /v1/crdbs/{guid}
M POST /v1/crdbs/{guid}/updates
M PUT /v1/crdbs/{guid}/flush
M PUT /v1/crdbs/{guid}/purge
V GET /v1/crdbs/{guid}/health_report
M POST /v1/crdbs/{guid}/instance
M POST /v1/crdbs/{guid}/upgrade
- POST /v1/crdbs/{guid}/peer/order
- POST /v1/crdbs/{guid}/peer/authorities
- POST /v1/cluster/proof
V GET /v1/crdb_tasks
V GET /v1/crdb_tasks/{id}
M POST /v1/crdb_tasks/{id}/actions/cancel
V GET /v1/nodes/{uid}
A POST /v1/nodes/{uid}/actions/{action}
V GET /v1/shards
M POST /v1/shards/{uid}/actions/{action}
M POST /v1/shards/actions/{action}
V GET /v1/bdbs
M POST /v1/bdbs
M POST /v1/bdbs/adopt
V GET /v1/bdbs/{uid}
M PUT /v1/bdbs/{uid}
M DELETE /v1/bdbs/{uid}
M PUT /v1/bdbs/{uid}/passwords
M POST /v1/bdbs/{uid}/passwords
M DELETE /v1/bdbs/{uid}/passwords
V GET /v1/bdbs/{uid}/shards
V GET /v1/bdbs/{uid}/backups
V GET /v1/bdbs/{uid}/backups/stored
M POST /v1/bdbs/{uid}/backups
M POST /v1/bdbs/{uid}/backups/restore_test
M POST /v1/backups/list
M POST /v1/bdbs/{uid}/actions/export
M POST /v1/bdbs/{uid}/actions/import
M POST /v1/bdbs/{uid}/actions/restore
M PUT /v1/bdbs/{uid}/actions/backup_reset_status
M PUT /v1/bdbs/{uid}/actions/export_reset_status
M PUT /v1/bdbs/{uid}/actions/import_reset_status
L GET /v1/bdbs/{uid}/acl_log
V GET /v1/bdbs/{uid}/availability
M POST /v1/bdbs/{uid}/upgrade
V GET /v1/bdbs/{uid}/users
M POST /v1/bdbs/{uid}/users
M PUT /v1/bdbs/{uid}/users/{name}
M DELETE /v1/bdbs/{uid}/users/{name}
M POST /v1/bdbs/{uid}/users/{name}/passwords
M DELETE /v1/bdbs/{uid}/users/{name}/passwords
V GET /v1/actions
V GET /v1/actions/{uid}
M DELETE /v1/actions/{uid}
O GET /v1/events
V GET /v2/actions
V GET /v1/{$}
V GET /v1/usage_report
V GET /v1/cluster/policy
A PUT /v1/cluster/policy
V GET /v1/cluster/stats
V GET /v1/cluster/stats/last
V GET /v1/nodes/stats
V GET /v1/nodes/stats/{uid}
V GET /v1/nodes/stats/last
V GET /v1/nodes/stats/last/{uid}
V GET /v1/bdbs/stats
V GET /v1/bdbs/stats/{uid}
V GET /v1/bdbs/stats/last
V GET /v1/bdbs/stats/last/{uid}
V GET /v1/shards/stats
V GET /v1/shards/stats/{uid}
V GET /v1/shards/stats/last
V GET /v1/shards/stats/last/{uid}
V GET /v1/endpoints/stats
V GET /v2/actions/{uid}
V GET /v2/actions/{uid}/log
M POST /v2/actions
M DELETE /v2/actions/{uid}
U GET /v1/users
U POST /v1/users
U GET /v1/users/{uid}
O PUT /v1/users/{uid}
U DELETE /v1/users/{uid}
O PUT /v1/users/password
O POST /v1/users/password
O DELETE /v1/users/password
O POST /v1/users/authorize
O POST /v1/users/refresh_jwt
O GET /v1/users/role
O GET /v1/users/self
O GET /v1/users/permissions
O GET /v1/users/permissions/{role}
U POST /v1/users/actions/unlock
V GET /v1/roles
V GET /v1/roles/{uid}
U POST /v1/roles
U PUT /v1/roles/{uid}
U DELETE /v1/roles/{uid}
V GET /v1/redis_acls
V GET /v1/redis_acls/{uid}
U GET /v1/cluster/ldap
U PUT /v1/cluster/ldap
U DELETE /v1/cluster/ldap
U POST /v1/cluster/ldap/test
U GET /v1/ldap_mappings
U GET /v1/ldap_mappings/{uid}
U POST /v1/ldap_mappings
U PUT /v1/ldap_mappings/{uid}
U DELETE /v1/ldap_mappings/{uid}
U POST /v1/redis_acls
U POST /v1/redis_acls/test
U PUT /v1/redis_acls/{uid}
U DELETE /v1/redis_acls/{uid}
`

var marks = map[string]string{
	"V": "db_viewer db_member cluster_viewer cluster_member user_manager admin", "O": "db_viewer db_member cluster_viewer cluster_member user_manager admin",
	"M": "db_member cluster_member admin", "U": "user_manager admin", "A": "admin", "L": "db_member cluster_viewer cluster_member user_manager admin",
	"D": "db_member cluster_member user_manager admin",
}

// ofDatabase are patterns about one, for which a role for that is enough.
var ofDatabase = regexp.MustCompile(`/bdbs/([a-z]+/)*{uid}`)

// TestWhoMay: each route is there for the roles that the reference names, and for no other. A new one needs a line in the table.
func TestWhoMay(t *testing.T) {
	all := routes(nil).routes
	seen := map[string]bool{}
	for line := range strings.Lines(strings.TrimSpace(who)) {
		mark, pattern, _ := strings.Cut(strings.TrimSpace(line), " ")
		one, is := all[pattern]
		if seen[pattern] = true; !is {
			t.Errorf("there is no %s", pattern)
			continue
		}
		right := one.Right
		if (mark == "-") != (right == "") {
			t.Errorf("%s needs the right %q", pattern, right)
		}
		for _, m := range access.Managements {
			if mark == "-" {
				continue
			}
			want := slices.Contains(strings.Fields(marks[mark]), string(m))
			for _, databases := range [][]int{nil, {1}} {
				p := &access.Principal{Name: "somebody", How: access.Password, Grants: []access.Grant{{Role: m, Databases: databases}}}
				limited := databases != nil && !ofDatabase.MatchString(pattern) && !one.Some && !right.Looks() && right != access.OwnAccount
				if err := one.Permitted(p, "1"); (err == nil) != (want && !limited) {
					t.Errorf("%s by %s of %v: %v", pattern, m, databases, err)
				}
				if err := one.Permitted(p, "2"); databases != nil && ofDatabase.MatchString(pattern) && err == nil {
					t.Errorf("%s of another database by %s of %v is allowed", pattern, m, databases)
				}
			}
		}
	}
	for pattern := range all {
		if !seen[pattern] {
			t.Errorf("%s isn't in the table of who may use it", pattern)
		}
	}
}

// TestRoutesHaveRights: what only looks asks for a right to look, and nobody adds a pattern without one.
func TestRoutesHaveRights(t *testing.T) {
	for pattern, one := range routes(nil).routes {
		// On the data routes, the database's own ACL decides what may be changed.
		looks := strings.HasPrefix(pattern, "GET ") || strings.HasPrefix(pattern, "POST /v1/bdbs/{uid}/data/")
		if right := one.Right; right != "" && (!right.Known() || looks != right.Looks() && right != access.OwnAccount) {
			t.Errorf("%s needs %q", pattern, right)
		}
	}
	files, _ := filepath.Glob("*.go")
	for _, name := range files {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		if n := strings.Count(string(text), "mux.Handle"+"Func("); n > map[string]int{"rest.go": 2, "dispatch.go": 1}[name] {
			t.Errorf("%s adds routes without handle or open", name)
		}
	}
}
