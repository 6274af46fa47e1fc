//go:build !hooks

package simulated

import "sync"

// Supported reports whether this build can run simulated hosts.
const Supported = false

// Register does nothing in this build.
func Register(string, Host) {}

// At returns nil in this build.
func At(string) Host { return nil }

// Mutex is for a lock whose holder waits for the network or a disk.
type Mutex = sync.Mutex
