package main

import (
	"strings"
	"testing"
)

// at returns an acknowledged operation of a region at a time.
func at(when int64, region int, do, key, value string, got ...string) Op {
	return Op{Region: region, Call: when, Return: when + 1, Outcome: OK, Steps: []Step{{Do: do, Key: key, Value: value, Got: got}}}
}

// TestRegionChecks: each finds what it is for, and excuses only what was announced.
func TestRegionChecks(t *testing.T) {
	lost := at(30, 0, "loss", "", `{"from":15,"took":25,"given_up":[0],"until":30}`)
	lost.Outcome = Failed
	first, next := at(10, 0, "append", "l", "a", "1"), at(20, 0, "append", "l", "b", "2")
	added, entries := at(1, 0, "xadd", "x", "a", "1-0"), at(40, 1, "entries", "x", "", "1-0", "value", "a")
	for _, c := range []struct {
		check func([]Op) error
		found string
		ops   []Op
	}{
		{checkPlaces, "b of l was acknowledged at place 2", []Op{first, next, at(40, 1, "list", "l", "", "a")}},
		{checkPlaces, "", []Op{first, next, lost, at(40, 1, "list", "l", "", "a")}},
		{checkPlaces, "a of l was acknowledged at place 1", []Op{first, next, lost, at(40, 1, "list", "l", "")}},
		{checkShared, "more is gone", []Op{first, next, at(40, 1, "list", "l", "", "a")}},
		{checkShared, "", []Op{first, next, lost, at(40, 1, "list", "l", "", "a")}},
		{checkShared, "stands behind", []Op{first, next, at(40, 1, "list", "l", "", "b", "a")}},
		{checkShared, "was taken", []Op{first, at(20, 1, "take", "l", "", "a"), at(40, 1, "list", "l", "", "a")}},
		{checkShared, "the sum is 1", []Op{at(1, 0, "incr", "n", "1"), at(1, 1, "incr", "n", "1"), at(40, 1, "get", "n", "", "1")}},
		{checkShared, "is gone", []Op{added, at(40, 1, "entries", "x", "")}},
		{checkShared, "has passed", []Op{added, entries, at(50, 1, "pending", "x", "")}},
		{checkShared, "was acknowledged", []Op{added, at(5, 0, "ack", "x", "1-0", "1"), entries, at(50, 1, "pending", "x", "", "1-0", "last", "0", "1")}},
		{checkShared, "", []Op{added, at(5, 0, "ack", "x", "1-0", "1"), entries, at(50, 1, "pending", "x", "")}},
		{checkOwnWrites, "its own write", []Op{at(1, 1, "set", "k", "a"), at(5, 1, "own-get", "k", "")}},
		{checkOwnWrites, "", []Op{at(1, 1, "set", "k", "a"), at(5, 1, "own-get", "k", "", "a")}},
		{checkRenewals, "is back", []Op{at(1, 0, "put-s", "s", "a"), at(5, 1, "remove-s", "s", "a", "1"), at(9, 0, "all-s", "s", "", "a")}},
		{checkRenewals, "", []Op{at(1, 0, "put-s", "s", "a"), at(5, 1, "remove-s", "s", "a", "0"), at(9, 0, "all-s", "s", "", "a")}},
		{checkRenewals, "is gone", []Op{at(1, 0, "put-s", "s", "a"), at(9, 0, "all-s", "s", "")}},
		{checkShared, "was overwritten", []Op{at(1, 0, "set", "k", "a"), at(5, 0, "set", "k", "b"), at(40, 1, "get", "k", "", "a")}},
	} {
		if err := c.check(c.ops); (err == nil) != (c.found == "") || err != nil && !strings.Contains(err.Error(), c.found) {
			t.Errorf("%v, and not %q, of %+v", err, c.found, c.ops)
		}
	}
}
