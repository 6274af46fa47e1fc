// Package hashcmd implements the hash commands, including those for the expiry of fields. The data
// structure is keyspace.Hash.
//
// A write deletes expired fields when it looks up the key. A read must not change the data, so it
// uses [call.LiveHash], which hides them. Relative expiries are made absolute before they are
// logged.
//
// Commands that set an expiry or combine several changes are propagated as HSET, HDEL, HPEXPIREAT
// and HPERSIST. HINCRBYFLOAT is propagated as HSET, so that the receiver does not repeat the
// arithmetic.
//
// In an active-active database, each field is merged separately. HINCRBY and HINCRBYFLOAT record
// increments instead of values, so that concurrent increments add up.
package hashcmd
