package main

// This file has the client operations that the workloads fenced, lease-time and attached share.
// L1 to L8 are the guarantees in docs/leases.md. They assume that no acknowledged write is lost,
// so these workloads never get the faults that lose writes by design.

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	shortestTTL = 500 * time.Millisecond
	// acquireWait is the argument of WAIT. It is well below clientTimeout.
	acquireWait = "300"

	setBothScript = `redis.call('SET', KEYS[1], ARGV[1]) return redis.call('SET', KEYS[2], ARGV[1])`
)

var leaseCommands = map[string]func(key, value string) []string{
	// The value is "holder ttl" or "holder ttl WAIT ms". No holder name is used twice.
	"lease-acquire": func(k, v string) []string { return append([]string{"LEASE", "ACQUIRE", k}, strings.Fields(v)...) },
	"lease-renew":   func(k, token string) []string { return []string{"LEASE", "RENEW", k, token} },
	"lease-release": func(k, token string) []string { return []string{"LEASE", "RELEASE", k, token} },
	"lease-info":    func(k, _ string) []string { return []string{"LEASE", "INFO", k} },
	"lease-revoke":  func(k, _ string) []string { return []string{"DEL", k} },
	"unlink":        func(k, _ string) []string { return []string{"UNLINK", k} },
	// These steps have two keys, separated by a space.
	"set-both": func(k, v string) []string {
		first, second, _ := strings.Cut(k, " ")
		return []string{"MSET", first, v, second, v}
	},
	"script-both": func(k, v string) []string {
		first, second, _ := strings.Cut(k, " ")
		return []string{"EVAL", setBothScript, "2", first, second, v}
	},
}

// wrap puts FENCE before a command, unless f is nil.
func (f *Fence) wrap(args ...string) []string {
	switch {
	case f == nil:
		return args
	case f.Attach:
		return append([]string{"FENCE", f.Lease, f.Token, "ATTACH"}, args...)
	}
	return append([]string{"FENCE", f.Lease, f.Token}, args...)
}

// around makes the steps a fenced operation.
func (f Fence) around(steps ...Step) []Step {
	steps[0].Fence = &f
	return steps
}

func (f Fence) renew() Step   { return pinned("lease-renew", f.Lease, f.Token) }
func (f Fence) release() Step { return pinned("lease-release", f.Lease, f.Token) }

func leaseInfo(key string) Step { return pinned("lease-info", key, "") }

func pinned(do, key, value string) Step {
	return Step{Do: do, Key: key, Value: value, Pinned: true}
}

func (o Op) leaseLost() bool { return o.Outcome == Failed && strings.HasPrefix(o.Error, "LEASELOST") }

// field returns a field of the reply to LEASE INFO, or "" if there was no lease.
func (s Step) field(name string) string {
	if i := slices.Index(s.Got, name); i >= 0 && i+1 < len(s.Got) {
		return s.Got[i+1]
	}
	return ""
}

// acquire tries once to get a lease. After an unknown outcome, it looks for its own holder name.
func (a *actor) acquire(key string, ttl time.Duration, names *unique) (f Fence, ok bool) {
	_, holder := names.next()
	args := holder + " " + strconv.FormatInt(ttl.Milliseconds(), 10)
	if a.oneIn(4) {
		args += " WAIT " + acquireWait
	}
	o := a.do(pinned("lease-acquire", key, args))
	if got := o.Steps[0].Got; o.Outcome == OK && len(got) == 1 {
		return Fence{Lease: key, Token: got[0]}, true
	}
	info := a.do(leaseInfo(key))
	adopted := o.Outcome == Unknown && info.Outcome == OK && info.Steps[0].field("holder") == holder
	return Fence{Lease: key, Token: info.Steps[0].field("token")}, adopted
}

// readLeases returns a LEASE INFO for each lease key of a history.
func readLeases(ops []Op) (reads [][]Step) {
	seen := map[string]bool{}
	for _, o := range ops {
		if s := o.Steps[0]; s.Do == "lease-acquire" && !seen[s.Key] {
			seen[s.Key] = true
			reads = append(reads, []Step{leaseInfo(s.Key)})
		}
	}
	return reads
}

// leaseExpired makes the end of a run wait until the idle shards have expired all leases.
func leaseExpired(o Op) error {
	if s := o.Steps[0]; s.Do == "lease-info" && len(s.Got) > 0 {
		return fmt.Errorf("L4: %s does not expire after all faults and renewals have ended: %v", s.Key, s.Got)
	}
	return nil
}
