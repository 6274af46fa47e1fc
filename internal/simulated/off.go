//go:build !hooks

package simulated

import (
	"context"
	"net"
	"sync"
)

// Test builds can run whole servers in one process, each on a Host with a simulated network and
// disk (on.go). This file has the stubs for ordinary builds, which always use the real machine.

// Supported reports whether this build can run simulated hosts.
const Supported = false

// Register does nothing in this build.
func Register(string, Host) {}

// At returns nil in this build.
func At(string) Host { return nil }

// Route does nothing in this build.
func Route(Dialer) {}

// Dial connects through d in this build.
func Dial(ctx context.Context, d *net.Dialer, network, addr string) (net.Conn, error) {
	return d.DialContext(ctx, network, addr)
}

// Mutex is for a lock whose holder waits for the network or a disk.
type Mutex = sync.Mutex
