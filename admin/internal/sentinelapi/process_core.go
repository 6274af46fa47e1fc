package sentinelapi

import (
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/transport"
)

// This file reports the events of a standalone Sentinel (Process), such as a change of primary.
// Clients and operators expect them where Redis Sentinel sends them: in the log, on Pub/Sub
// channels, and as calls of the scripts in sentinel.conf. A "loud" event is logged as a warning,
// and also runs the notification script.

// processCore is what a Process shares with its monitored servers: the configuration and the
// destinations of events. It is safe for concurrent use.
type processCore struct {
	o       ProcessOptions
	clients atomic.Pointer[transport.Server] // Nil before Start.
	scripts *scripts
	fails   atomic.Int64 // The flags of SENTINEL SIMULATE-FAILURE.
	times   timings
	dirty   chan struct{} // Signals that the configuration file may be outdated. Capacity 1.
}

// conf returns the current configuration. The caller must not modify it.
func (p *processCore) conf() *config.Sentinel { return p.o.Config.Current().Sentinel }

// overTLS implements catalog. As in Redis, all clients get the kind of address that the Sentinel
// itself uses to reach the primary.
func (p *processCore) overTLS(*transport.Session) bool {
	return p.o.Config.Current().TLS.Replication
}

// report logs and publishes the events of the named server, and queues their scripts.
func (p *processCore) report(name string, events []event) {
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
			if slices.ContainsFunc(events, func(e event) bool { return e.channel == "+elected-leader" }) {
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

// notify logs and publishes an event that concerns no particular server.
func (p *processCore) notify(channel, text string) {
	p.o.Log(true, channel+" "+text)
	if srv := p.clients.Load(); srv != nil {
		srv.Publish([]byte(channel), []byte(text))
	}
}

// simulate exits if SENTINEL SIMULATE-FAILURE requested a crash at this event.
func (p *processCore) simulate(channel string) {
	fails := p.fails.Load()
	if channel == "+elected-leader" && fails&crashAfterElection != 0 || channel == "+promoted-slave" && fails&crashAfterPromotion != 0 {
		p.o.Log(true, "Sentinel CRASH because of SENTINEL simulate-failure")
		os.Exit(99)
	}
}
