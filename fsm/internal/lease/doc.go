// Package lease holds the data structures of leases: the marks that are stored for their keys, and
// an index over those marks. Package fsm implements the commands and rules (fsm/lease.go).
package lease
