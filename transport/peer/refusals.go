package peer

import (
	"net"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// refusals is a rate-limited log of connections that this node or a peer has refused. A refused
// node retries immediately, and an unauthenticated client may connect thousands of times. Each
// reason is therefore logged once per host and refusalPeriod, and repetitions are summarized when
// the period ends.
type refusals struct {
	log hclog.Logger

	mu       sync.Mutex
	since    time.Time // start of the current period
	reported map[refusal]int
	more     int // refusals that did not fit into reported
}

type refusal struct{ what, host, why string }

const (
	refusalPeriod = 30 * time.Second
	refusalKinds  = 32  // distinct refusals tracked per period
	maxReason     = 500 // bytes
)

// note logs a refusal, or counts it.
func (r *refusals) note(what string, from net.Addr, node string, why error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.reported) == 0 {
		r.since = time.Now()
	}
	k := refusal{what, hostOf(from), why.Error()}
	k.why = k.why[:min(len(k.why), maxReason)] // a certificate can have a thousand names
	if _, known := r.reported[k]; !known && len(r.reported) >= refusalKinds {
		r.more++
		return
	}
	r.reported[k]++
	if r.reported[k] == 1 {
		r.log.Warn(what, "address", from, "node", printable(node), "reason", k.why)
	}
}

// tick logs the summary and resets the counts if the period has ended. Mux.monitor calls it.
func (r *refusals) tick() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.reported) == 0 || time.Since(r.since) < refusalPeriod {
		return
	}
	for k, n := range r.reported {
		if n > 1 {
			r.log.Warn(k.what, "host", k.host, "reason", k.why, "times", n, "within", time.Since(r.since).Round(time.Second))
		}
	}
	if r.more > 0 {
		r.log.Warn("more connections were refused, from many hosts or for many reasons", "times", r.more, "within", time.Since(r.since).Round(time.Second))
	}
	clear(r.reported)
	r.more = 0
}
