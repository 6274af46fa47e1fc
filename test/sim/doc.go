// Package sim runs a whole cluster in a testing/synctest bubble, with virtual time and an in-memory
// network and file system. Minutes of simulated faults take seconds.
package sim
