package main

// A tenure is the period in which one token of a lease key is valid. This file derives from a
// history what is certain about each tenure. Every bound uses the side of an operation's interval
// that favors the server, so slow clients weaken the checks but cannot make them fail.

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"time"
)

type tenure struct {
	key     string
	token   int64
	ttl     time.Duration
	acquire *Op

	first    *Op // of the operations that found the token valid, the first to return
	last     *Op // and the last to be sent
	ended    *Op // the first to return of those that prove its end, or never
	unlocked *Op // the same without transactions, which reply before they unlock the lease key

	renewals []*Op // successful or of unknown outcome
	releases []*Op // likewise
	revokes  []*Op // deletions of the key that may have ended the tenure
	fenced   []*Op // successful
}

// never stands for evidence that the history does not contain.
var never = &Op{Call: forever, Return: forever, Steps: []Step{{Do: "nothing"}}}

func (t *tenure) String() string { return fmt.Sprintf("token %d of %s", t.token, t.key) }

// summary identifies an operation in an error.
func (o Op) summary() string {
	end := "an unknown time"
	if o.Return != forever {
		end = time.Duration(o.Return).String()
	}
	return fmt.Sprintf("%s (client %d, node %d, %v to %s)", o.Steps[0].Do, o.Client, o.Node, time.Duration(o.Call), end)
}

func (t *tenure) validIn(o *Op) {
	if o.Return < t.first.Return {
		t.first = o
	}
	if o.Call > t.last.Call {
		t.last = o
	}
}

func (t *tenure) endedIn(o *Op) {
	if o.Return < t.ended.Return {
		t.ended = o
	}
	if len(o.Steps) == 1 && o.Return < t.unlocked.Return {
		t.unlocked = o
	}
}

// expired reports whether the tenure has ended, and no client can have ended it.
func (t *tenure) expired() bool {
	inTime := func(o *Op) bool { return o.Call <= t.ended.Return }
	return t.ended != never && len(t.revokes) == 0 && !slices.ContainsFunc(t.releases, inTime)
}

type tenureID struct{ key, token string }

// leaseHistory has the tenures whose token some client has seen.
type leaseHistory struct {
	byID  map[tenureID]*tenure
	byKey map[string][]*tenure // sorted by token
}

// fencing returns the tenure under which an operation was sent, or nil if it has no fence.
func (h *leaseHistory) fencing(o *Op) *tenure {
	if f := o.Steps[0].Fence; f != nil {
		return h.byID[tenureID{f.Lease, f.Token}]
	}
	return nil
}

// readTenures fails if tokens and ACQUIRE commands do not correspond one to one.
func readTenures(ops []Op) (*leaseHistory, error) {
	h := &leaseHistory{byID: map[tenureID]*tenure{}, byKey: map[string][]*tenure{}}
	if err := h.readGrants(ops); err != nil {
		return nil, err
	}
	for i := range ops {
		h.readTokenUse(&ops[i])
	}
	for _, tenures := range h.byKey {
		slices.SortFunc(tenures, func(a, b *tenure) int { return cmp.Compare(a.token, b.token) })
		successor := never
		for _, t := range slices.Backward(tenures) {
			if t.endedIn(successor); t.first.Return < successor.Return {
				successor = t.first
			}
		}
	}
	for o, s := range stepsOf(ops, "lease-info", "lease-revoke") {
		if o.Outcome != OK || s.field("token") != "" {
			continue
		}
		for _, t := range h.byKey[s.Key] {
			if t.first.Return < o.Call {
				t.endedIn(o)
			}
		}
	}
	for o, s := range stepsOf(ops, "lease-revoke") {
		for _, t := range h.byKey[s.Key] {
			if (o.Outcome == Unknown || o.Outcome == OK && s.Got[0] == "1") && o.Call <= t.ended.Return && o.Return >= t.last.Call {
				t.revokes = append(t.revokes, o)
			}
		}
	}
	return h, nil
}

func (h *leaseHistory) readGrants(ops []Op) error {
	acquires, tokens := map[string]*Op{}, map[*Op]string{}
	for o, s := range stepsOf(ops, "lease-acquire") {
		acquires[s.Key+" "+strings.Fields(s.Value)[0]] = o
	}
	for o, s := range stepsOf(ops, "lease-acquire", "lease-info") {
		if o.Outcome != OK || len(s.Got) == 0 {
			continue
		}
		acquire, token := o, s.Got[0]
		if s.Do == "lease-info" {
			acquire, token = acquires[s.Key+" "+s.field("holder")], s.field("token")
		}
		if acquire == nil || acquire.Call > o.Return || acquire.Outcome != Unknown && len(acquire.Steps[0].Got) == 0 {
			return fmt.Errorf("L1: %s shows %v for %s, which was not granted", o.summary(), s.Got, s.Key)
		}
		if other, ok := tokens[acquire]; ok && other != token {
			return fmt.Errorf("L1: %s got two tokens of %s: %s and %s", acquire.summary(), s.Key, other, token)
		}
		tokens[acquire] = token
		t, err := h.grant(acquire, token)
		if err != nil {
			return err
		}
		t.validIn(o)
	}
	return nil
}

// grant returns the tenure of a token, and creates it if necessary.
func (h *leaseHistory) grant(acquire *Op, token string) (*tenure, error) {
	s := acquire.Steps[0]
	id := tenureID{s.Key, token}
	if t := h.byID[id]; t != nil {
		if t.acquire != acquire {
			return nil, fmt.Errorf("L2: %v was granted twice: to %s and %s", t, t.acquire.summary(), acquire.summary())
		}
		return t, nil
	}
	t := &tenure{key: s.Key, acquire: acquire, first: never, last: acquire, ended: never, unlocked: never}
	var err error
	if t.token, err = strconv.ParseInt(token, 10, 64); err != nil {
		return nil, fmt.Errorf("invalid token of %s: %w", s.Key, err)
	}
	t.ttl, err = time.ParseDuration(strings.Fields(s.Value)[1] + "ms")
	h.byID[id], h.byKey[s.Key] = t, append(h.byKey[s.Key], t)
	return t, err
}

// readTokenUse records a FENCE, RENEW or RELEASE. Clients only send tokens that they have
// received, so a rejection proves that the tenure is over.
func (h *leaseHistory) readTokenUse(o *Op) {
	s, t := o.Steps[0], h.fencing(o)
	if s.Do == "lease-renew" || s.Do == "lease-release" {
		t = h.byID[tenureID{s.Key, s.Value}]
	}
	if t == nil {
		return
	}
	if o.leaseLost() || s.Do == "lease-release" && o.Outcome == OK {
		t.endedIn(o)
	}
	switch {
	case o.Outcome == Failed, s.Do == "lease-release" && slices.Contains(s.Got, "0"):
		return
	case s.Do == "lease-release":
		t.releases = append(t.releases, o)
	case s.Do == "lease-renew":
		t.renewals = append(t.renewals, o)
	case o.Outcome == OK:
		t.fenced = append(t.fenced, o)
	}
	if o.Outcome == OK {
		t.validIn(o)
	}
}

// stepsOf yields the steps of the given kinds with their operations.
func stepsOf(ops []Op, kinds ...string) iter.Seq2[*Op, Step] {
	return func(yield func(*Op, Step) bool) {
		for i := range ops {
			for _, s := range ops[i].Steps {
				if slices.Contains(kinds, s.Do) && !yield(&ops[i], s) {
					return
				}
			}
		}
	}
}
