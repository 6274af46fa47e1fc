//go:build hooks

package simulated

import (
	"context"
	"net"
	"strings"
	"sync"
)

// This file lets tests run whole servers in one process, each on a Host with a simulated network
// and disk. Code that is about to use the real machine first passes its directory to At.

// Supported reports whether this build can run simulated hosts.
const Supported = true

var hosts sync.Map // From a directory, with a slash at its end, to its Host.

// Register makes h the host of everything in dir, in place of any earlier one.
func Register(dir string, h Host) { hosts.Store(dir+"/", h) }

// At returns the host to which path belongs, or nil if it belongs to the real machine.
func At(path string) (found Host) {
	hosts.Range(func(dir, h any) bool {
		if strings.HasPrefix(path+"/", dir.(string)) {
			found = h.(Host)
		}
		return found == nil
	})
	return found
}

var route Dialer

// Route makes Dial use a simulated network for the rest of the process. Call it before any server
// starts.
func Route(through Dialer) { route = through }

// Dial is d.DialContext for code that has no directory by which to find its Host, such as a tool.
func Dial(ctx context.Context, d *net.Dialer, network, addr string) (net.Conn, error) {
	if route == nil {
		return d.DialContext(ctx, network, addr)
	}
	if d.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.Timeout)
		defer cancel()
	}
	return route.Dial(ctx, addr)
}

// Mutex is for a lock whose holder waits for the network or a disk. Virtual time stands still while
// a goroutine waits for a sync.Mutex, but not while it waits for a sync.Cond.
type Mutex struct {
	mu       sync.Mutex
	released sync.Cond
	held     bool
}

// Lock locks m.
func (m *Mutex) Lock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.released.L == nil {
		m.released.L = &m.mu
	}
	for m.held {
		m.released.Wait()
	}
	m.held = true
}

// TryLock locks m unless it is held, and reports whether it did.
func (m *Mutex) TryLock() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	free := !m.held
	m.held = true
	return free
}

// Unlock unlocks m.
func (m *Mutex) Unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.held = false
	m.released.Signal()
}
