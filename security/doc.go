// Package security implements Redis's access control lists (ACLs): users and their rules,
// permission checks for commands, and the log of denials.
//
// [Users] holds a server's users. A [User] is a name and an atomic pointer to its current [Rules].
// Rules are immutable once they are in effect, so a check takes no lock, and a change applies to
// existing connections. A failed check returns a [Denial], and a [Log] keeps the entries of ACL
// LOG. Messages match those of redis-server 7.0.15.
package security
