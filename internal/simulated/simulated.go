// Package simulated lets tests run whole servers in one process, on a simulated network and with
// disks that it can delay and fill.
//
// Code that is about to use the real machine asks [At] whether its directory belongs to a simulated
// host. In a build without the tag "hooks", the answer is always nil, and the compiler removes the
// branch.
//
// The alternative is an interface in the options of every package from server down to store/wal.
// That would add exported fields that only tests set, and that later releases would have to keep.
package simulated

import (
	"context"
	"net"
)

// Dialer opens connections on a simulated network.
type Dialer interface {
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// Host is one run of a server's process on a simulated machine. It is safe for concurrent use.
type Host interface {
	Dialer
	Listen(addr string) (net.Listener, error)

	// AccessDisk waits for as long as one write to the disk takes.
	AccessDisk()
	// FreeBytes returns the free space on the disk.
	FreeBytes() int64

	// Started passes the server's *node.Node, for inspection.
	Started(node any)
	// Applied reports an entry that a replica is about to apply.
	Applied(group uint32, index, term uint64, data []byte)
	// Diverged reports that a replica is rebuilt because its state differs from that of others.
	Diverged(group uint32)
	// Exit replaces the end of the process after a fatal error. It returns, but the server can no
	// longer use the network.
	Exit(err error)
}
