package bubble

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// The usual time that a packet and a write to the disk take. Without them, a client that writes in
// a loop would keep the clock from advancing.
const (
	linkDelay = 250 * time.Microsecond
	diskDelay = 2 * time.Millisecond
)

// Loopback is the address of the host that NewHost returns.
const Loopback = "127.0.0.1"

// Host is a simulated.Host whose disk is healthy, and which ignores what a server reports.
type Host struct {
	*simnet.Host
	Net *simnet.Net
}

// NewHost returns the only host of a new network. Its servers differ by port, as real ones do.
func NewHost(t *testing.T) Host {
	network := simnet.New(seeds.New(t))
	network.SetDelay(Loopback, Loopback, linkDelay, linkDelay/2)
	return Host{network.Host(Loopback), network}
}

// AccessDisk implements simulated.Host.
func (Host) AccessDisk() { time.Sleep(diskDelay/2 + rand.N(diskDelay)) }

// FreeBytes implements simulated.Host.
func (Host) FreeBytes() int64 { return 1 << 40 }

// Started implements simulated.Host.
func (Host) Started(any) {}

// Applied implements simulated.Host.
func (Host) Applied(uint32, uint64, uint64, []byte) {}

// Diverged implements simulated.Host.
func (Host) Diverged(uint32) {}

// Exit implements simulated.Host.
func (Host) Exit(err error) { panic(err) }
