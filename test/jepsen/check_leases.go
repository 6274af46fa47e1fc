package main

// These checks apply to every lease workload. They ignore Op.Clocks: a wrong wall clock excuses
// nothing, and the nodes share the monotonic clock of the clients.

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// checkedLeases returns the tenures of a history, or a violation of L1, L2 or L3.
func checkedLeases(ops []Op) (*leaseHistory, error) {
	h, err := readTenures(ops)
	if err != nil {
		return nil, err
	}
	for _, tenures := range h.byKey {
		for _, t := range tenures {
			if err := t.check(); err != nil {
				return nil, err
			}
		}
	}
	return h, h.checkRefusals(ops)
}

func (t *tenure) check() error {
	if t.ended.Return < t.acquire.Call {
		return fmt.Errorf("L2: %v was granted to %s after %s saw a higher token", t, t.acquire.summary(), t.ended.summary())
	}
	if t.ended.Return < t.last.Call {
		return fmt.Errorf("L1: %v had ended by %s, but was valid in %s", t, t.ended.summary(), t.last.summary())
	}
	start := t.renewedBy(forever)
	if lasted := time.Duration(t.ended.Return - start.Call); t.expired() && lasted < t.ttl {
		return fmt.Errorf("L3: %v with ttl %v expired within %v, between %s and %s", t, t.ttl, lasted, start.summary(), t.ended.summary())
	}
	return nil
}

// renewedBy returns the last RENEW that had succeeded by the given time, or else the ACQUIRE.
func (t *tenure) renewedBy(at int64) *Op {
	latest := t.acquire
	for _, o := range t.renewals {
		if o.Outcome == OK && o.Return < at && o.Call > latest.Call {
			latest = o
		}
	}
	return latest
}

// checkRefusals checks that an ACQUIRE without WAIT replies null only if another client may have
// held the lease or waited for it. With WAIT, a slow server is reason enough for a null.
func (h *leaseHistory) checkRefusals(ops []Op) error {
	type period struct{ from, to int64 }
	taken := map[string][]period{}
	for _, t := range h.byID {
		taken[t.key] = append(taken[t.key], period{t.acquire.Call, t.ended.Return})
	}
	var refused []*Op
	for o, s := range stepsOf(ops, "lease-acquire") {
		if o.Outcome == Unknown || strings.Contains(s.Value, "WAIT") {
			taken[s.Key] = append(taken[s.Key], period{o.Call, o.Return})
		} else if o.Outcome == OK && len(s.Got) == 0 {
			refused = append(refused, o)
		}
	}
	for _, o := range refused {
		key := o.Steps[0].Key
		if !slices.ContainsFunc(taken[key], func(p period) bool { return p.from <= o.Return && o.Call <= p.to }) {
			return fmt.Errorf("L1: %s was free, but %s replied null", key, o.summary())
		}
	}
	return nil
}

// leaseCoverage requires a handover to another client, and an expiry that a new grant followed.
func leaseCoverage(ops []Op) (h *leaseHistory, summary string, enough bool) {
	h, err := readTenures(ops)
	if err != nil {
		return &leaseHistory{}, err.Error(), false
	}
	handovers, expiries := 0, 0
	for _, tenures := range h.byKey {
		for i, next := range tenures[1:] {
			if tenures[i].acquire.Client != next.acquire.Client {
				handovers++
			}
			if tenures[i].expired() {
				expiries++
			}
		}
	}
	return h, fmt.Sprintf("%d leases, %d handovers, %d expiries", len(h.byID), handovers, expiries), handovers > 0 && expiries > 0
}
