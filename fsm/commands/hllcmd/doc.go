// Package hllcmd implements the HyperLogLog commands. As in Redis, a HyperLogLog is a string value.
// Package fsm/hyperloglog implements its sparse and dense encodings, and the estimator.
//
// PFCOUNT caches its estimate in the string, where GET can see it, so all replicas must update the
// cache alike. Treating PFCOUNT as a write would cost a log entry for every call. Instead it runs
// as a read, and goes through the log only if the cache is stale (see [call.ReadCall.RequireLog]).
//
// The commands are propagated unchanged. In an active-active database, they record an update of the
// string instead of a replacement of the key.
package hllcmd
