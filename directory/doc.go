// Package directory is an LDAP client that verifies passwords and looks up groups.
//
// [Open] returns a [Directory] for a [Config]. A login tries the configured servers in order, each
// on a new connection. Identical concurrent logins share one query, and results are cached, so a
// reconnecting connection pool does not flood the directory. [Directory.Test] performs the same
// steps and reports the result of each. [RolesOf] maps groups to roles.
//
// The package depends on neither ACLs nor HTTP, because servers use it for AUTH and managers use it
// for their API.
package directory
