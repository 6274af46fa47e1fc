// Package users manages the users and permissions of a cluster. It changes users, roles and ACLs,
// and applies the result to the databases.
//
// A user of the cluster and a user of a database are two things. The first is somebody with a password and roles; the second is a name with Redis's
// rules that a server knows. What a database is to know follows from the state (accounts.go), and the leading manager sends it what is different
// (keeper.go). So whoever changes a role or an ACL has nothing to do with databases, and none is forgotten.
//
//   - users.go: people; roles.go: roles, ACLs, and who has them in a database
//   - clients.go: users that one database has, as for an application
//   - accounts.go: what a database knows of all of them; rules.go: how a rule becomes one of its users'
//   - keeper.go: databases are brought to that
package users
