package trust

import (
	"cmp"
	"maps"
	"math"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// To limit password guessing, a user is locked out after several failed logins.
//
// An attacker could abuse that to keep the only administrator out, with five requests every half
// hour. So each address from which the user has logged in before has its own counter, and all other
// addresses share one. An attacker locks out only those other addresses. A user who needs one of
// them can run "quorate manager unlock" on a machine of the cluster, where the manager's socket
// requires no password. Clients behind a proxy share its address, and thus its counter.
//
// Memory is bounded because counters exist only for existing users and their few known addresses.
// Other names have no password to guess. For LDAP users, see ldap_lockout.go.
//
// Locking out only the attacker's address would not help, because attackers have many. Locking out
// all addresses, as Redis Enterprise does, allows the abuse above. Each machine counts separately,
// so that a login needs no majority; three machines therefore allow three times as many guesses.

// Attempt identifies the counter for a login attempt.
type Attempt struct {
	User  string // must exist, unless Lockout.Most is set
	From  string // an address of an earlier login, or "" for any other
	Round int    // the unlock generation; a change ends all the user's lockouts
}

// Lockout counts wrong passwords. The zero value is ready; safe for concurrent use.
type Lockout struct {
	// Locked is called when a lockout begins. It must not block.
	Locked func(a Attempt, until time.Time)
	// Most limits the number of counters, for use with unverified names. 0 means no limit.
	Most int

	mu  sync.Mutex
	all map[[2]string]*count // by user and address
}

// A count tracks the failed logins of one user from one Attempt.From.
type count struct {
	round, wrong int
	first        time.Time // the time of the first counted failure
	locked       bool
	until        time.Time // zero: until unlocked manually
}

// Gate applies the lockout policy to one login attempt. A nil Gate allows every attempt.
type Gate struct {
	lockout *Lockout
	attempt Attempt
	rules   state.Lockout
}

// Gate returns the Gate for an attempt under the given policy.
func (l *Lockout) Gate(a Attempt, rules state.Lockout) *Gate { return &Gate{l, a, rules} }

// Closed reports whether the attempt is locked out, in which case its password must not be checked.
func (g *Gate) Closed(now time.Time) bool {
	if g == nil {
		return false
	}
	g.lockout.mu.Lock()
	defer g.lockout.mu.Unlock()
	c := g.countLocked(now)
	return c != nil && c.locked
}

// countLocked returns the attempt's counter, or nil. It deletes a counter that no longer applies.
func (g *Gate) countLocked(now time.Time) *count {
	key := [2]string{g.attempt.User, g.attempt.From}
	c := g.lockout.all[key]
	if c == nil {
		return nil
	}
	over := now.Sub(c.first) > time.Duration(g.rules.ResetAfter)*time.Second
	if c.locked {
		over = !c.until.IsZero() && now.After(c.until)
	}
	if over || c.round != g.attempt.Round || g.rules.Threshold == 0 {
		delete(g.lockout.all, key)
		return nil
	}
	return c
}

// Wrong records a failed login, and begins a lockout at the threshold.
func (g *Gate) Wrong(now time.Time) {
	if g == nil || g.rules.Threshold == 0 {
		return
	}
	l := g.lockout
	l.mu.Lock()
	c := g.countLocked(now)
	if c == nil {
		if l.all == nil {
			l.all = map[[2]string]*count{}
		}
		l.evictLocked()
		c = &count{round: g.attempt.Round, first: now}
		l.all[[2]string{g.attempt.User, g.attempt.From}] = c
	}
	c.wrong++
	begins := !c.locked && c.wrong >= g.rules.Threshold
	if begins {
		if c.locked = true; g.rules.Duration > 0 {
			c.until = now.Add(time.Duration(g.rules.Duration) * time.Second)
		}
	}
	until := c.until
	l.mu.Unlock()
	if begins && l.Locked != nil {
		l.Locked(g.attempt, until)
	}
}

// evictLocked drops one counter if the limit is reached: the one with the fewest failures, and the
// oldest among equals. Lockouts are dropped last.
func (l *Lockout) evictLocked() {
	if l.Most == 0 || len(l.all) < l.Most {
		return
	}
	weight := func(c *count) int {
		if c.locked {
			return math.MaxInt
		}
		return c.wrong
	}
	delete(l.all, slices.MinFunc(slices.Collect(maps.Keys(l.all)), func(a, b [2]string) int {
		return cmp.Or(cmp.Compare(weight(l.all[a]), weight(l.all[b])), l.all[a].first.Compare(l.all[b].first))
	}))
}

// Right records a successful login, which resets the counter.
func (g *Gate) Right() {
	if g == nil {
		return
	}
	g.lockout.mu.Lock()
	defer g.lockout.mu.Unlock()
	delete(g.lockout.all, [2]string{g.attempt.User, g.attempt.From})
}

// Origin returns the part of a remote address that identifies a client, or "" if it is invalid.
// That is the IP address, or for IPv6 the /64 network, because one client can use all of it.
func Origin(remote string) string {
	host, _, err := net.SplitHostPort(remote)
	if err != nil {
		host = remote
	}
	ip, err := netip.ParseAddr(host)
	if err != nil {
		return ""
	}
	ip = ip.Unmap().WithZone("")
	if ip.Is6() && !ip.IsLoopback() {
		return netip.PrefixFrom(ip, 64).Masked().String()
	}
	return ip.String()
}
