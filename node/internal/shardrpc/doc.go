// Package shardrpc has what forwarding and cross-shard transactions share in their calls to a shard's
// primary: messages that exceed a frame, and reports of an outcome that comes after the call.
package shardrpc
