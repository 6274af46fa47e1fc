package trust

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"
	"unicode"

	"golang.org/x/text/cases"
	"golang.org/x/text/unicode/norm"

	"github.com/quorate/quorate/manager/state"
)

// Guests limits password guessing for LDAP users. It is safe for concurrent use. It locks them out
// like the cluster's own users (lockout.go), with three differences:
//
//   - The manager does not know which names exist, so it limits the number of counters.
//   - A directory accepts many spellings of a name, which share a counter (see Fold).
//   - The addresses of earlier logins are kept only in memory.
type Guests struct {
	lockout Lockout

	mu      sync.Mutex
	origins map[string][]string // addresses from which a name has logged in, the newest last
	queues  map[string]*queue
}

// A queue limits the concurrent directory requests for one name. Without it, an attacker could
// start any number of guesses before the first failure is counted.
type queue struct {
	slots chan struct{}
	// length counts the callers that hold or await a slot.
	length int
}

const (
	maxGuests     = 10_000 // limits the counters, and the names in Guests.origins
	maxNameLength = 256    // bytes, as for the cluster's own users
	maxConcurrent = 4
	maxOrigins    = 20
)

// NewGuests returns an empty Guests. It calls locked, which must not block, when a lockout begins.
func NewGuests(locked func(a Attempt, until time.Time)) *Guests {
	return &Guests{lockout: Lockout{Locked: locked, Most: maxGuests}, origins: map[string][]string{}, queues: map[string]*queue{}}
}

// Fold normalizes a name so that spellings that a directory considers equal (RFC 4518) are
// identical.
func Fold(name string) string {
	name = strings.Map(func(r rune) rune {
		if unicode.Is(unicode.Cf, r) || unicode.IsControl(r) && !unicode.IsSpace(r) {
			return -1
		}
		return r
	}, name)
	return strings.Join(strings.Fields(cases.Fold().String(norm.NFKC.String(name))), " ")
}

// Right calls ask to check a password with the directory, and records the result. If name is locked
// out for the address remote, it returns false without calling ask. A change of round ends the
// name's lockouts.
func (g *Guests) Right(ctx context.Context, name, remote string, round int, rules state.Lockout, ask func() (bool, error)) (bool, error) {
	if len(name) > maxNameLength {
		return false, nil
	}
	if name = Fold(name); name == "" || len(name) > maxNameLength {
		return false, nil
	}
	from := Origin(remote)
	end, err := g.acquire(ctx, name)
	if err != nil {
		return false, err
	}
	defer end()
	gate := g.lockout.Gate(Attempt{User: name, From: g.knownOrigin(name, from), Round: round}, rules)
	if gate.Closed(time.Now()) {
		return false, nil
	}
	right, err := ask()
	switch {
	case err != nil:
		return false, err
	case right:
		gate.Right()
		g.recordOrigin(name, from)
	default:
		gate.Wrong(time.Now())
	}
	return right, nil
}

// acquire waits for a slot in the name's queue, and returns a function that releases it.
func (g *Guests) acquire(ctx context.Context, name string) (end func(), err error) {
	g.mu.Lock()
	q := g.queues[name]
	if q == nil {
		q = &queue{slots: make(chan struct{}, maxConcurrent)}
		g.queues[name] = q
	}
	q.length++
	g.mu.Unlock()
	leave := func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if q.length--; q.length == 0 {
			delete(g.queues, name)
		}
	}
	select {
	case q.slots <- struct{}{}:
		return func() { <-q.slots; leave() }, nil
	case <-ctx.Done():
		leave()
		return nil, ctx.Err()
	}
}

// knownOrigin returns from if the user has logged in from that address before, and otherwise "".
func (g *Guests) knownOrigin(name, from string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if slices.Contains(g.origins[name], from) {
		return from
	}
	return ""
}

func (g *Guests) recordOrigin(name, from string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := g.origins[name]
	if from == "" || slices.Contains(all, from) {
		return
	}
	if len(g.origins) >= maxGuests && all == nil {
		clear(g.origins)
	}
	all = append(all, from)
	g.origins[name] = all[max(0, len(all)-maxOrigins):]
}
