// Package security implements Redis's ACL: users and their rules, permission checks for commands,
// and the log of denials.
//
// Rules are immutable once they are in force, so a check takes no lock: a User is
// a name and an atomic pointer to its present Rules. The texts are those of
// redis-server 7.0.15.
package security
