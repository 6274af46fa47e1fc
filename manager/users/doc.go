// Package users manages the users and permissions of a cluster. An [Editor] changes users, roles
// and ACLs in the cluster's state.
//
// A cluster user has a password and roles. A database user ([Account]) is a name with Redis ACL
// rules on a server. [Accounts] derives each database's users from the state, and the leading
// manager's [Keeper] sends the differences. Code that changes a role or ACL therefore never
// contacts a database, and cannot miss one.
//
// Only the leading manager updates a database's users, one change at a time, because a delayed
// command from another manager could restore a revoked permission.
package users
