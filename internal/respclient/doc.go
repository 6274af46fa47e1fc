// Package respclient is the client side of the Redis protocol, for code that needs the raw stream
// or cannot trust the size of a reply.
//
// A [Conn] sends commands, and its [Reader] parses replies within the caller's [Limits]. Memory for
// a reply grows as its bytes arrive, so a length in a header cannot exhaust it. A Reader is also an
// [io.Reader] of the bytes that it has not parsed, because the replies to SYNC and PSYNC are not
// RESP values. A general client library offers neither: go-redis, which the manager uses for its
// own commands, reads every reply whole and hides the connection.
//
// The package starts from an established connection. Dialing, TLS and authentication stay with the
// callers, because each logs in differently and explains failures in terms of its own options. A
// shared dialer would need a hook for every step. For the same reason, an error reply is a [Reply]
// and not a Go error.
package respclient
