package access

import (
	"slices"
	"strings"
	"testing"
)

// TestMay: who hasn't proved anything has no right, and others have those of their roles, for the databases that these are about.
func TestMay(t *testing.T) {
	viewer := &Principal{Name: "v", User: 3, How: Password, Grants: []Grant{{DBViewer, []int{1, 2}}, {DBMember, []int{2}}}}
	none := &Principal{Name: "n", User: 4, How: Password, Grants: []Grant{{Role: None}}}
	for _, test := range []struct {
		who      *Principal
		right    Right
		database int // 0: for the whole cluster
		want     bool
	}{
		{Owner(2), UpdateCluster, 0, true}, {&Principal{Grants: []Grant{{Role: Admin}}}, ViewCluster, 0, false}, {&Principal{}, OwnAccount, 0, false},
		{viewer, ViewDatabases, 0, false}, {viewer, ViewDatabases, 1, true}, {viewer, UpdateDatabase, 1, false}, {viewer, UpdateDatabase, 2, true},
		{viewer, ViewDatabases, 3, false}, {viewer, CreateDatabase, 0, false}, {viewer, OwnAccount, 1, true}, {none, OwnAccount, 0, false}, {none, ViewCluster, 0, false},
		{&Principal{How: Password, Grants: []Grant{{DBMember, []int{}}}}, ViewDatabases, 1, false},
	} {
		got := test.who.MayEverywhere(test.right)
		if test.database != 0 {
			got = test.who.MayWith(test.right, test.database)
		}
		if got != test.want {
			t.Errorf("%+v, %q, database %d: %v", test.who, test.right, test.database, got)
		}
	}
	if Owner(2).Name != "node:2" {
		t.Error("the log doesn't say on which machine it was")
	}
}

// TestTable compares the table with the groups in which Redis Enterprise's documentation has its permissions.
func TestTable(t *testing.T) {
	groups := []struct{ who, rights string }{
		{"db_viewer db_member cluster_viewer cluster_member user_manager admin", "own_account view_cluster_info view_all_nodes_info view_all_bdbs_info view_all_shard_stats " +
			"view_status_of_all_node_actions view_license view_cluster_modules view_all_roles_info view_all_redis_acls_info view_all_bdb_stats view_cluster_stats view_all_bdbs_alerts"},
		{"db_member cluster_member admin", "create_bdb update_bdb update_bdb_with_action delete_bdb migrate_shard failover_shard update_bdb_alerts start_bdb_export start_bdb_import"},
		{"user_manager admin", "create_new_user update_user delete_user create_role update_role delete_role create_redis_acl update_redis_acl delete_redis_acl " +
			"view_all_users_info view_all_ldap_mappings_info view_sso config_ldap install_new_license"},
		{"admin", "update_cluster update_node start_node_action start_cluster_action cancel_node_action cancel_cluster_action config_sso"},
		{"db_member cluster_viewer cluster_member user_manager admin", "view_logged_events"},
		{"db_member cluster_member user_manager admin", "view_debugging_info"},
		{"cluster_viewer cluster_member admin", "view_all_metrics"},
	}
	known := 0
	for _, g := range groups {
		for name := range strings.FieldsSeq(g.rights) {
			known++
			for _, m := range Managements {
				if want := slices.Contains(strings.Fields(g.who), string(m)); m.May(Right(name)) != want || slices.Contains(m.Rights(), Right(name)) != want {
					t.Errorf("%s, %s: want %t", m, name, want)
				}
			}
		}
	}
	if known != len(rolesWith) {
		t.Errorf("the documentation has %d of %d rights", known, len(rolesWith))
	}
	if got := Strongest([]Management{DBViewer, ClusterMember, None}); got != ClusterMember || Strongest(nil) != None {
		t.Errorf("the strongest is %s", got)
	}
}
