package sentinelapi

import (
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/transport"
)

// processCore is what a Process shares with its monitored servers: the configuration and the
// destinations of events. It is safe for concurrent use.
type processCore struct {
	o       ProcessOptions
	clients atomic.Pointer[transport.Server] // Nil before Start.
	scripts *scripts
	fails   atomic.Int64 // The flags of SENTINEL SIMULATE-FAILURE.
	times   sentinelTimes
	dirty   chan struct{} // Signals that the configuration file may be outdated. Capacity 1.
}

// conf returns what the file says, which nobody may change.
func (p *processCore) conf() *config.Sentinel { return p.o.Config.Current().Sentinel }

// overTLS implements sentinelSource: as in Redis all clients get the address by which the master is watched.
func (p *processCore) overTLS(*transport.Session) bool {
	return p.o.Config.Current().TLS.Replication
}

// report logs events of a server, publishes them, and runs the scripts that wait for them.
func (p *processCore) report(name string, events []sentinelEvent) {
	m := p.conf().Master(name)
	for _, e := range events {
		text := e.text(name, p.overTLS(nil))
		p.o.Log(e.loud(), e.channel+" "+text)
		if srv := p.clients.Load(); srv != nil {
			srv.Publish([]byte(e.channel), []byte(text))
		}
		if m != nil && m.NotificationScript != "" && e.loud() {
			p.scripts.add(m.NotificationScript, e.channel, text)
		}
		if e.channel == switchMaster && m != nil && m.ClientReconfigScript != "" {
			role := "observer"
			if slices.ContainsFunc(events, func(e sentinelEvent) bool { return e.channel == "+elected-leader" }) {
				role = "leader"
			}
			if f := strings.Fields(text); len(f) == 5 {
				p.scripts.add(m.ClientReconfigScript, f[0], role, "start", f[1], f[2], f[3], f[4])
			}
		}
		p.simulate(e.channel)
	}
	select {
	case p.dirty <- struct{}{}:
	default:
	}
}

// say publishes an event that is about no server.
func (p *processCore) say(channel, text string) {
	p.o.Log(true, channel+" "+text)
	if srv := p.clients.Load(); srv != nil {
		srv.Publish([]byte(channel), []byte(text))
	}
}

// simulate ends the process if an event is one at which it was asked to end.
func (p *processCore) simulate(channel string) {
	fails := p.fails.Load()
	if channel == "+elected-leader" && fails&crashAfterElection != 0 || channel == "+promoted-slave" && fails&crashAfterPromotion != 0 {
		p.o.Log(true, "Sentinel CRASH because of SENTINEL simulate-failure")
		os.Exit(99)
	}
}
