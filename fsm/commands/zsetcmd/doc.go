// Package zsetcmd implements the sorted set and geospatial commands. The data structure is
// keyspace.ZSet, and package fsm/geo provides the geometry. A geospatial index is a sorted set
// whose scores are geohashes. Its commands are in this package because a separate one would need
// the code of ZADD, and the helpers that look up and store sorted sets.
//
// All replicas must compute identical scores. Unions and intersections therefore add their inputs
// in a fixed order, and convert each product to float64 so that the compiler cannot fuse it with a
// sum.
//
// Blocking pops and ZMPOP are propagated as ZPOPMIN or ZPOPMAX, and GEOADD as ZADD. A stored result
// is propagated as DEL and ZADD if Redis 7.0 could not reproduce it exactly: with AGGREGATE COUNT,
// BYPOLYGON or STOREDIST.
//
// In an active-active database, each member is merged separately. ZINCRBY and ZADD with INCR record
// increments instead of scores.
package zsetcmd
