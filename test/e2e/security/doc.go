// Package security tests authentication, authorization and encryption with real processes:
// passwords, ACL users, LDAP, the secret between nodes, and TLS for clients, nodes and tools.
//
// The tests create their own certificates and LDAP server. To check what a remote client can reach,
// they run it on a simulated machine.
package security
