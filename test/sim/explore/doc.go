// Package explore searches for faults by running whole servers under random settings, features and
// failures. The servers have real sessions and a real log, but a simulated network and clock. Half
// of the seeds keep the default settings; directives.go explains the few that every run must
// change.
//
// A seed determines a [Plan]. A run of it has six phases:
//
//  1. The servers start, and clients run the workloads of package mixed while the faults occur.
//  2. The faults end, except for one on a single node. Writes must resume within progressBound.
//  3. That fault ends too. All replicas must converge, with no lock, write-back or waiter left.
//     Replicas and regions must then have the same keys, values and expiry times, and each node of a
//     cluster must act as one server.
//  4. The clients' histories are compared with one node that has had no faults. No goroutine
//     may still be working for a client.
//  5. Holders renew leases through single outages. The leases must survive, and expire afterwards.
//  6. The servers stop, and no goroutine may remain.
//
// A storm is a plan that repeats the first three phases in many short rounds, some of them without
// faults.
//
// Throughout, all replicas must apply the same entry at an index, and none may need a repair.
//
// Each run is a child process. Runs could share one, as the other simulations do, but limits are
// fixed for a process, and a panic or a hang must end only its own run.
//
// Go schedules goroutines at random, so a seed repeats its plan but not the exact execution.
// test/README.md explains how to run the search and how to study a failure.
package explore
