// Package directory is an LDAP client that verifies passwords and looks up groups.
//
// What may be configured is in config.go. A login goes through the cache (directory.go), which asks one server after the other
// (server.go) in the steps of login.go; Test (report.go) takes the same steps and says how each went. Which roles follow from groups
// is in roles.go. account.go handles Active Directory's bind names, which are not DNs.
//
// It knows neither ACL nor HTTP: servers have users of a directory log in by AUTH, managers by their API.
package directory
