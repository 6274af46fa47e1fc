package main

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// In these histories, times are milliseconds, and an operation takes one. The lease "l" has a ttl
// of 500. A holder's name is its token.

const milli = int64(time.Millisecond)

func opAt(ms int64, steps ...Step) Op {
	return Op{Call: ms * milli, Return: (ms + 1) * milli, Outcome: OK, Steps: steps}
}

func returning(ms int64, o Op) Op {
	o.Return = ms * milli
	return o
}

func replying(o Op, got ...string) Op {
	o.Steps = slices.Clone(o.Steps)
	o.Steps[0].Got = got
	return o
}

func rejected(o Op) Op {
	o.Outcome, o.Error = Failed, "LEASELOST the lease has ended"
	return replying(o)
}

func unanswered(o Op) Op { return with(replying(o), Unknown) }

func granted(ms int64, token string) Op {
	o := opAt(ms, Step{Do: "lease-acquire", Key: "l", Value: token + " 500", Got: []string{token}})
	o.Client = int(token[0] - '0')
	return o
}

func renewedAt(ms int64, token string) Op { return opAt(ms, Fence{Lease: "l", Token: token}.renew()) }

func releasedAt(ms int64, token string) Op {
	return replying(opAt(ms, Fence{Lease: "l", Token: token}.release()), "1")
}

func under(token string, ms int64, steps ...Step) Op {
	return opAt(ms, Fence{Lease: "l", Token: token}.around(steps...)...)
}

func heldBy(token string, left int) Step {
	return Step{Do: "lease-info", Key: "l", Got: []string{"holder", token, "token", token, "left", fmt.Sprint(left)}}
}

var (
	vacant = leaseInfo("l")
	revoke = Step{Do: "lease-revoke", Key: "l", Got: []string{"1"}}
)

func TestLeases(t *testing.T) {
	check := func(ops []Op) error { return second(checkedLeases(ops)) }
	one, held := granted(0, "1"), heldBy("1", 500)
	judge(t, "release and expiry", check, "", one, releasedAt(10, "1"), granted(20, "2"), granted(520, "3"), rejected(renewedAt(530, "2")))
	judge(t, "late reply to the lower token", check, "", returning(900, one), granted(600, "2"))
	judge(t, "unknown grant happens late", check, "", unanswered(granted(0, "2")), granted(10, "1"), opAt(600, heldBy("2", 500)))
	judge(t, "two valid tokens", check, "L1", one, granted(600, "2"), under("1", 610, set("x", "1")))
	judge(t, "valid after release", check, "L1", one, releasedAt(10, "1"), renewedAt(20, "1"))
	judge(t, "valid after deletion", check, "L1", one, opAt(10, revoke), renewedAt(20, "1"))
	judge(t, "valid after rejection", check, "L1", one, rejected(renewedAt(600, "1")), opAt(610, held))
	judge(t, "failed grant is visible", check, "not granted", with(replying(one), Failed), opAt(10, held))
	judge(t, "null grant is visible", check, "not granted", replying(one), opAt(10, held))
	judge(t, "executed twice", check, "two tokens", replying(one, "2"), opAt(10, held))
	judge(t, "refused while held", check, "", one, replying(granted(10, "2")))
	judge(t, "refused after an unknown grant", check, "", unanswered(one), replying(granted(900, "2")))
	judge(t, "refused while free", check, "was free", one, releasedAt(10, "1"), replying(granted(20, "2")))
	judge(t, "token falls", check, "L2", granted(0, "2"), granted(600, "1"))
	judge(t, "token repeats", check, "L2", one, replying(granted(600, "2"), "1"))

	judge(t, "exactly the ttl", check, "", one, granted(499, "2"))
	judge(t, "a millisecond early", check, "L3", one, granted(498, "2"))
	judge(t, "counted from sending", check, "", returning(490, one), opAt(500, vacant))
	judge(t, "vacant before the grant", check, "", returning(20, one), opAt(10, vacant))
	judge(t, "renewal ignored", check, "L3", one, renewedAt(300, "1"), opAt(600, vacant))
	judge(t, "unknown renewal", check, "", one, unanswered(renewedAt(300, "1")), opAt(600, vacant))
	judge(t, "unknown release", check, "", one, unanswered(releasedAt(10, "1")), granted(20, "2"))
	judge(t, "release after the end", check, "L3", one, granted(20, "2"), unanswered(releasedAt(30, "1")))
	judge(t, "release finds nothing", check, "L3", one, replying(releasedAt(10, "1"), "0"))
	judge(t, "deleted", check, "", one, opAt(10, revoke), granted(20, "2"))
	judge(t, "deletion of an earlier lease", check, "L3", one, opAt(10, revoke), granted(20, "2"), granted(30, "3"))
	jumped := granted(10, "2")
	jumped.Clocks = []int64{0, int64(time.Hour)}
	judge(t, "clock jump", check, "L3", one, jumped)
}

func TestFenced(t *testing.T) {
	read := func(ms int64, value string) Op { return opAt(ms, get("x", value), get("y", value)) }
	write := func(token string, ms int64, value string) Op {
		return under(token, ms, Step{Do: "set-both", Key: "x y", Value: value})
	}
	one, two := granted(0, "1"), granted(600, "2")
	judge(t, "paused holder", checkFenced, "", one, write("1", 10, "a"), two, write("2", 610, "a b"), rejected(write("1", 620, "a c")), read(630, "a b"))
	judge(t, "lost addition", checkFenced, "missing", one, write("1", 10, "a"), two, write("2", 610, "b"), read(630, "b"))
	judge(t, "rejected but executed", checkFenced, "not executed", one, rejected(write("1", 620, "a")), read(630, "a"))
	judge(t, "partial write", checkFenced, "its copy", one, write("1", 10, "a"), opAt(20, get("x", "a"), get("y", "")))
	unknown := unanswered(write("1", 10, "a"))
	judge(t, "unknown, never executed", checkFenced, "", one, unknown, two, read(610, ""))
	judge(t, "unknown, executed in time", checkFenced, "", one, unknown, read(20, ""), two, read(610, "a"))
	judge(t, "unknown, executed too late", checkFenced, "missing", one, unknown, two, read(610, ""), read(620, "a"))
	judge(t, "unknown, sent too late", checkFenced, "took effect", one, two, unanswered(write("1", 610, "a")), read(620, "a"))
}

func TestLeaseTimes(t *testing.T) {
	one := granted(0, "1")
	halt := leaseClockEvents(&Plan{}, []span{{name: "kill-all", haltedFrom: 100 * milli, haltedTo: 3100 * milli}})[0]
	judge(t, "outage uses a fifth", checkLeaseTimes, "", one, halt, opAt(3100, heldBy("1", 299)), opAt(3399, vacant))
	judge(t, "outage ends the lease", checkLeaseTimes, "L5", one, halt, rejected(renewedAt(3398, "1")))
	judge(t, "outage uses too much", checkLeaseTimes, "must have", one, halt, opAt(3100, heldBy("1", 298)))
	judge(t, "outage before the renewal", checkLeaseTimes, "", one, halt, renewedAt(3200, "1"), opAt(3700, vacant))
	judge(t, "starved holder", checkLeaseTimes, "", one, rejected(renewedAt(3200, "1")))
	judge(t, "clock runs ahead", checkLeaseTimes, "must have", one, renewedAt(200, "1"), opAt(300, heldBy("1", 200)))
	judge(t, "concurrent renewal", checkLeaseTimes, "", one, returning(400, renewedAt(200, "1")), opAt(300, heldBy("1", 200)))

	probed := func(every, until int64, ops ...Op) []Op {
		for ms := every; ms <= until; ms += every {
			ops = append(ops, under("1", ms, set("x", "1")))
		}
		return append(ops, one)
	}
	judge(t, "expires in time", checkLeaseTimes, "", probed(10, 600)...)
	judge(t, "expires late", checkLeaseTimes, "L4", probed(10, 800)...)
	judge(t, "slow shard", checkLeaseTimes, "", probed(200, 5000)...)
	judge(t, "renewed", checkLeaseTimes, "", probed(10, 800, renewedAt(305, "1"))...)
	judge(t, "possibly renewed", checkLeaseTimes, "", probed(10, 800, unanswered(renewedAt(5, "1")))...)
	judge(t, "migrated", checkLeaseTimes, "", probed(10, 800, leaseClockEvents(&Plan{}, []span{{name: "kill+slots", from: 300 * milli}})...)...)
	judge(t, "always migrating", checkLeaseTimes, "", probed(10, 800, leaseClockEvents(&Plan{Moving: true}, nil)...)...)
	if leaseExpired(opAt(0, heldBy("1", 1))) == nil || leaseExpired(opAt(0, vacant)) != nil {
		t.Error("the end of a run must wait for exactly the leases that still exist")
	}
}

func attaching(lease, token string, ms int64, steps ...Step) Op {
	return opAt(ms, Fence{Lease: lease, Token: token, Attach: true}.around(steps...)...)
}

func TestAttached(t *testing.T) {
	one, attach, end := granted(0, "1"), attaching("l", "1", 10, set("x", "a")), opAt(600, vacant)
	unlink := Step{Do: "unlink", Key: "x"}
	other := granted(0, "7")
	other.Steps[0].Key = "m"
	for _, c := range []struct {
		name  string
		ops   []Op
		final []string // the values that x may have at the end
	}{
		{"expiry", []Op{attach, end}, []string{""}},
		{"release", []Op{attach, releasedAt(20, "1")}, []string{""}},
		{"next holder", []Op{attach, granted(600, "2")}, []string{""}},
		{"still held", []Op{attach, renewedAt(800, "1")}, []string{"a"}},
		{"only fenced", []Op{under("1", 10, set("x", "a")), end}, []string{"a"}},
		{"only read", []Op{opAt(5, set("x", "a")), attaching("l", "1", 10, get("x", "a")), end}, []string{"a"}},
		{"overwritten", []Op{attach, opAt(20, set("x", "b")), renewedAt(30, "1"), end}, []string{""}},
		{"overwritten during expiry", []Op{attach, returning(650, opAt(20, set("x", "b"))), end}, []string{"", "b"}},
		{"recreated", []Op{attach, opAt(20, unlink, set("x", "b")), end}, []string{"b"}},
		{"attached to another lease", []Op{attach, other, attaching("m", "7", 20, set("x", "b")), end, attaching("m", "7", 800, set("y", "c"))}, []string{"b"}},
		{"unknown attachment", []Op{opAt(5, set("x", "b")), unanswered(attach), end}, []string{"", "b"}},
		{"failed attachment", []Op{opAt(5, set("x", "b")), with(attach, Failed), end}, []string{"b"}},
		{"unknown deletion", []Op{unanswered(opAt(2, unlink)), opAt(5, set("x", "b"))}, []string{"", "b"}},
		{"lease deleted", []Op{attach, opAt(20, revoke)}, []string{""}},
		{"lease deleted but locked", []Op{attach, opAt(20, revoke, set("y", "c"))}, []string{"", "a"}},
		{"lease deleted and unlocked", []Op{attach, opAt(20, revoke, set("y", "c")), end}, []string{""}},
	} {
		for _, value := range []string{"", "a", "b"} {
			want := "L6"
			if slices.Contains(c.final, value) {
				want = ""
			}
			judge(t, c.name+"/x="+value, checkAttached, want, append(c.ops, one, opAt(700, get("x", value)))...)
		}
	}
	judge(t, "key with lease", checkAttached, "", one, attach, opAt(600, get("x", "a"), heldBy("1", 1)))
	judge(t, "key without lease", checkAttached, "L6", one, attach, opAt(600, get("x", "a"), vacant))
	judge(t, "lease without key", checkAttached, "L6", one, attach, opAt(600, get("x", ""), heldBy("1", 1)))
}

func TestLeaseCoverage(t *testing.T) {
	one := granted(0, "1")
	again := granted(600, "2")
	again.Client = one.Client
	for want, ops := range map[string][]Op{
		"0 leases":    nil,
		"0 expiries":  {one, releasedAt(10, "1"), granted(20, "2")},
		"0 handovers": {one, again},
	} {
		for _, name := range leaseWorkloads {
			if summary, enough := workloads[name]().Coverage(ops); enough || !strings.Contains(summary, want) {
				t.Errorf("%s: got %q, %v; want %q, false", name, summary, enough, want)
			}
		}
	}
	for _, name := range leaseWorkloads {
		if summary, enough := workloads[name]().Coverage([]Op{one, granted(600, "2")}); enough != (name == "lease-time") {
			t.Errorf("%s without writes: got %q, %v", name, summary, enough)
		}
	}
}
