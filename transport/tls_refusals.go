package transport

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// refusals is a rate-limited log of failed TLS handshakes. The first few of each minute are logged
// individually, and the rest are counted by reason and summarized at its end. The zero value is
// ready.
type refusals struct {
	mu     sync.Mutex
	began  time.Time // start of the current minute
	named  int
	others map[string]int // by reason
}

const (
	maxLoggedRefusals = 10 // failures logged individually per minute
	maxRefusalReasons = 10 // distinct reasons counted; some contain text from the client
	refusalsEvery     = time.Minute
)

// note logs or counts a failed handshake.
func (r *refusals) note(log hclog.Logger, addr, reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.began) >= refusalsEvery {
		r.sumLocked(log)
		r.began, r.named = time.Now(), 0
	}
	if r.named < maxLoggedRefusals {
		r.named++
		log.Warn("client refused at the TLS handshake", "client", addr, "reason", reason)
		return
	}
	if r.others == nil {
		r.others = map[string]int{}
		// The timer fires once, at the end of the minute, and is never stopped.
		time.AfterFunc(time.Until(r.began.Add(refusalsEvery)), func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.sumLocked(log)
		})
	}
	if r.others[reason] == 0 && len(r.others) >= maxRefusalReasons {
		reason = "other reasons"
	}
	r.others[reason]++
}

// sumLocked logs and resets the counts.
func (r *refusals) sumLocked(log hclog.Logger) {
	if len(r.others) == 0 {
		return
	}
	sum := 0
	var reasons []string
	for _, reason := range slices.Sorted(maps.Keys(r.others)) {
		sum += r.others[reason]
		reasons = append(reasons, fmt.Sprintf("%d: %s", r.others[reason], reason))
	}
	r.others = nil
	log.Warn("more clients refused at the TLS handshake", "number", sum, "reasons", strings.Join(reasons, "; "))
}
