package access

import (
	"slices"
	"strings"
)

// Right is a permission that a request requires.
type Right string

// The permissions. Those whose names begin with View are read-only.
const (
	ViewCluster     Right = "view_cluster_info"
	ViewNodes       Right = "view_all_nodes_info"
	ViewDatabases   Right = "view_all_bdbs_info"
	ViewShards      Right = "view_all_shard_stats"
	ViewLog         Right = "view_logged_events"
	ViewActions     Right = "view_status_of_all_node_actions"
	ViewLicense     Right = "view_license"
	ViewModules     Right = "view_cluster_modules"
	ViewRoles       Right = "view_all_roles_info"
	ViewACLs        Right = "view_all_redis_acls_info"
	ViewUsers       Right = "view_all_users_info"
	ViewLDAP        Right = "view_all_ldap_mappings_info"
	UpdateCluster   Right = "update_cluster"
	ActOnNode       Right = "start_node_action"
	ActOnCluster    Right = "start_cluster_action"
	CreateDatabase  Right = "create_bdb"
	UpdateDatabase  Right = "update_bdb"
	DeleteDatabase  Right = "delete_bdb"
	UpgradeDatabase Right = "update_bdb_with_action"
	MoveShard       Right = "migrate_shard"
	CreateUser      Right = "create_new_user"
	UpdateUser      Right = "update_user"
	DeleteUser      Right = "delete_user"
	CreateRole      Right = "create_role"
	UpdateRole      Right = "update_role"
	DeleteRole      Right = "delete_role"
	CreateACL       Right = "create_redis_acl"
	UpdateACL       Right = "update_redis_acl"
	DeleteACL       Right = "delete_redis_acl"
	ConfigureLDAP   Right = "config_ldap"
	OwnAccount      Right = "own_account" // held by everyone who may log in to the managers

	ViewStats        Right = "view_all_bdb_stats"
	ViewAlerts       Right = "view_all_bdbs_alerts"
	UpdateAlerts     Right = "update_bdb_alerts"
	ExportDatabase   Right = "start_bdb_export"
	ImportDatabase   Right = "start_bdb_import"
	ViewDebugging    Right = "view_debugging_info"
	ViewMetrics      Right = "view_all_metrics"
	CancelNode       Right = "cancel_node_action"
	CancelCluster    Right = "cancel_cluster_action"
	InstallLicense   Right = "install_new_license"
	UpdateNode       Right = "update_node"
	FailOverShard    Right = "failover_shard"
	ConfigureSSO     Right = "config_sso"
	ViewSSO          Right = "view_sso"
	ViewClusterStats Right = "view_cluster_stats"
)

// Management is a role's level of access to cluster management. Access to the data in databases is
// separate: see package state.
type Management string

// The management levels, named as in Redis Enterprise.
const (
	None          Management = "none" // no access to the managers at all
	DBViewer      Management = "db_viewer"
	DBMember      Management = "db_member"
	ClusterViewer Management = "cluster_viewer"
	ClusterMember Management = "cluster_member"
	UserManager   Management = "user_manager"
	Admin         Management = "admin"
)

// Managements lists all levels, the least privileged first. The order is only a ranking: a level
// need not have all permissions of the earlier ones.
var Managements = []Management{None, DBViewer, DBMember, ClusterViewer, ClusterMember, UserManager, Admin}

var (
	// all omits None, which cannot log in.
	all        = []Management{DBViewer, DBMember, ClusterViewer, ClusterMember, UserManager, Admin}
	members    = []Management{DBMember, ClusterMember, Admin}
	userAdmins = []Management{UserManager, Admin}
	admins     = []Management{Admin}
)

// rolesWith maps each permission to the levels that have it. No other code assigns permissions.
var rolesWith = map[Right][]Management{
	ViewCluster: all, ViewNodes: all, ViewDatabases: all, ViewShards: all, ViewActions: all, ViewLicense: all, ViewModules: all, ViewRoles: all, ViewACLs: all,
	OwnAccount: all, ViewStats: all, ViewClusterStats: all, ViewAlerts: all,
	ViewLog:        {DBMember, ClusterViewer, ClusterMember, UserManager, Admin},
	ViewDebugging:  {DBMember, ClusterMember, UserManager, Admin},
	ViewMetrics:    {ClusterViewer, ClusterMember, Admin},
	CreateDatabase: members, UpdateDatabase: members, DeleteDatabase: members, UpgradeDatabase: members, MoveShard: members, FailOverShard: members,
	UpdateAlerts: members, ExportDatabase: members, ImportDatabase: members,
	ViewUsers: userAdmins, CreateUser: userAdmins, UpdateUser: userAdmins, DeleteUser: userAdmins,
	CreateRole: userAdmins, UpdateRole: userAdmins, DeleteRole: userAdmins, CreateACL: userAdmins, UpdateACL: userAdmins, DeleteACL: userAdmins,
	ViewLDAP: userAdmins, ViewSSO: userAdmins, ConfigureLDAP: userAdmins, InstallLicense: userAdmins,
	UpdateCluster: admins, UpdateNode: admins, ActOnNode: admins, CancelNode: admins, ActOnCluster: admins, CancelCluster: admins, ConfigureSSO: admins,
}

// Known reports whether the permission exists.
func (r Right) Known() bool { return rolesWith[r] != nil }

// Looks reports whether the permission is read-only.
func (r Right) Looks() bool { return strings.HasPrefix(string(r), "view_") }

// May reports whether this level has a permission.
func (m Management) May(r Right) bool { return slices.Contains(rolesWith[r], m) }

// Rights returns the permissions of this level, sorted by name.
func (m Management) Rights() []Right {
	rights := []Right{}
	for r, has := range rolesWith {
		if slices.Contains(has, m) {
			rights = append(rights, r)
		}
	}
	slices.Sort(rights)
	return rights
}

// Limitable reports whether a role of this level can be restricted to some databases.
func (m Management) Limitable() bool { return m == DBMember || m == DBViewer }

// Governs reports whether this level can edit users, and can thus grant itself any other role.
func (m Management) Governs() bool { return m.May(UpdateUser) }

// Strongest returns the most privileged level, for display where only one level fits.
func Strongest(of []Management) Management {
	best := 0
	for _, m := range of {
		best = max(best, slices.Index(Managements, m))
	}
	return Managements[best]
}
