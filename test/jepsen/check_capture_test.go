package main

import (
	"cmp"
	"fmt"
	"testing"
)

// In these histories, times are milliseconds, and an operation takes one.

func entryID(n int) string { return fmt.Sprint("7-", n) }

func resetEntry(reason string) change {
	return change{op: "reset", event: reason, expires: "0", left: "0"}
}

func putEntry(key, kind, value string) change {
	return change{op: "put", key: key, kind: kind, value: value, expires: "0", left: "0"}
}

func (c change) withLeft(left string) change {
	c.left = left
	return c
}

// returningEntries gives a step a reply whose entries are numbered from first.
func returningEntries(s Step, first int, entries ...change) Step {
	s.Got = []string{captureStream}
	for i, c := range entries {
		s.Got = append(s.Got, cmp.Or(c.id, entryID(first+i)), "op", c.op, "key", c.key, "event", c.event,
			"type", c.kind, "expires", c.expires, "left", c.left, "form", c.form, "value", c.value)
	}
	return s
}

func readAfter(n int, entries ...change) Step {
	return returningEntries(streamStep("changes-read", largestRead, entryID(n)), n+1, entries...)
}

func deliveredFrom(n int, entries ...change) Step {
	return returningEntries(streamStep("changes-deliver", largestRead, streamGroup), n, entries...)
}

func headIs(n int) Step { return Step{Do: "changes-head", Got: []string{entryID(n)}} }

func scanned(pairs ...string) Step { return Step{Do: "data", Got: pairs} }

// streamOf reads a whole stream at the time 100.
func streamOf(entries ...change) Op {
	return opAt(100, readAfter(0, append([]change{resetEntry("created")}, entries...)...))
}

func TestCaptureAppends(t *testing.T) {
	check := checkCapture
	one, two := opAt(0, add("c:x", "1")), opAt(10, add("c:x", "2"))
	x1, x2, y := putEntry("c:x", "list", `["1"]`), putEntry("c:x", "list", `["1","2"]`), putEntry("c:y", "list", `["3"]`)
	last := func(version ...string) Step { return Step{Do: "last", Key: "c:x", Got: version} }
	judge(t, "correct", check, "", one, two, opAt(20, headIs(3)), streamOf(x1, x2), opAt(110, last("2")))
	judge(t, "unknown write present", check, "", unanswered(one), opAt(20, headIs(1)), streamOf(x1))
	judge(t, "unknown write absent", check, "", unanswered(one), opAt(20, headIs(1)), streamOf())
	judge(t, "aborted run", check, "", one, two, opAt(20, headIs(3)), streamOf(x1))
	judge(t, "lost", check, "missing", one, two, opAt(20, headIs(2)), streamOf(x1))
	judge(t, "unknown write lost", check, "does not lead", unanswered(one), two, streamOf(x2))
	judge(t, "twice", check, "repeats", one, streamOf(x1, x1))
	judge(t, "failed", check, "failed with", with(one, Failed), streamOf(x1))
	judge(t, "invented", check, "no write", streamOf(x1))
	judge(t, "other prefix", check, "no write", opAt(0, set("x", "1")), streamOf(putEntry("x", "string", "1")))
	judge(t, "reordered", check, "C2", one, two, streamOf(x2, x1))
	judge(t, "wrong reply", check, "does not lead", replying(one, "2"), streamOf(x1))

	dependent := opAt(10, last("1"), add("c:y", "3"))
	judge(t, "after its cause", check, "", one, dependent, streamOf(x1, y))
	judge(t, "before its cause", check, "which it read", one, dependent, streamOf(y, x1))
	judge(t, "unrelated", check, "", one, opAt(10, add("c:y", "3")), streamOf(y, x1))
	judge(t, "merged", check, "another operation", one, dependent, streamOf(x1.withLeft("1"), y))

	judge(t, "older read", check, "C4", one, two, streamOf(x1, x2), opAt(110, last("1")))
	judge(t, "empty read", check, "C4", one, streamOf(x1), opAt(110, last()))
	judge(t, "concurrent read", check, "", one, unanswered(two), streamOf(x1, x2), opAt(100, last("1")))
	judge(t, "early head", check, "C5", one, two, opAt(20, headIs(3)), opAt(30, headIs(2)), streamOf(x1, x2))
	judge(t, "concurrent head", check, "", one, two, opAt(10, headIs(2)), streamOf(x1, x2))

	skipped, retimed := x1, x1
	skipped.id, retimed.id = entryID(3), "8-2"
	judge(t, "gap", check, "C6", one, streamOf(skipped))
	judge(t, "number reused", check, "same number", one, streamOf(x1), opAt(110, readAfter(1, retimed)))
	judge(t, "readers differ", check, "disagree", one, streamOf(x1), opAt(110, deliveredFrom(2, y)))
	judge(t, "reset", check, "C7", streamOf(resetEntry("recovery")))
	judge(t, "created twice", check, "C7", streamOf(resetEntry("created")))
	judge(t, "missing field", check, "malformed", replying(streamOf(), captureStream, "7-1", "op", "put"))
}

func TestCaptureTransfers(t *testing.T) {
	check := checkCapture
	balance := func(key string, n int) change {
		return putEntry(key, "hash", fmt.Sprintf(`{"version":"1","balance":"%d"}`, n))
	}
	pay := opAt(0, Step{Do: "pay", Key: "c:a c:b", Value: "1 5", Got: []string{"-5", "5"}})
	a, b := balance("c:a", -5).withLeft("1"), balance("c:b", 5)
	judge(t, "correct", check, "", pay, streamOf(a, b))
	judge(t, "declined", check, "no write", replying(pay), streamOf(a, b))
	judge(t, "split", check, "wrote 2 keys", pay, streamOf(a.withLeft("0"), b))
	judge(t, "wrong left", check, "C3", pay, streamOf(a.withLeft("2"), b))
	judge(t, "half visible", check, "ends within", pay, streamOf(a))
	judge(t, "cut by COUNT", check, "", pay, streamOf(), opAt(110, returningEntries(streamStep("changes-read", 1, entryID(1)), 2, a)))
	judge(t, "wrong sum", check, "sum", pay, streamOf(a, balance("c:b", 6)))
	judge(t, "wrong amount", check, "does not lead", unanswered(pay), streamOf(balance("c:a", -6).withLeft("1"), balance("c:b", 6)))
}

func TestCaptureExpiryAndEnd(t *testing.T) {
	check := checkCapture
	entry := func(op, event, value string) change {
		return change{op: op, key: "c:e", event: event, kind: "string", value: value, expires: "50", left: "0"}
	}
	one, two := opAt(0, Step{Do: "swap-expiring", Key: "c:e", Value: "1"}), opAt(10, Step{Do: "swap-expiring", Key: "c:e", Value: "2"})
	e1, e2, expired := entry("put", "set", "1"), entry("put", "set", "2"), entry("del", "expired", "1")
	judge(t, "expiry and eviction", check, "", one, two, streamOf(e1, expired, e2, entry("del", "evicted", "")))
	judge(t, "expires twice", check, "not the expiry", one, streamOf(e1, expired, expired))
	judge(t, "old value expires", check, "not the expiry", one, two, streamOf(e1, e2, expired))
	judge(t, "false expiry", check, "does not lead", one, replying(two, "1"), streamOf(e1, expired, e2))
	judge(t, "read after expiry", check, "C4", one, streamOf(e1, expired), opAt(110, get("c:e", "1")))
	judge(t, "reordered", check, "written later", one, two, streamOf(e2, e1))

	end := func(pairs ...string) Op { return opAt(200, Step{Do: "data", Value: entryID(2), Got: pairs}) }
	group := opAt(110, deliveredFrom(1, resetEntry("created"), e1))
	pending := opAt(110, returningEntries(streamStep("changes-pending"), 1, resetEntry("created"), e1))
	judge(t, "complete", check, "", one, group, end("c:e", "1"))
	judge(t, "silent expiry", check, "ends with", one, group, end())
	judge(t, "silent key", check, "ends with", one, group, end("c:e", "1", "c:f", "2"))
	judge(t, "silent version", check, "missing", one, opAt(20, get("c:e", "2")), group, end("c:e", "1"))
	judge(t, "pending", check, "", one, pending, end("c:e", "1"))
	judge(t, "group skips", check, "never got", one, streamOf(e1), end("c:e", "1"))
	judge(t, "group repeats", check, "again", one, group, group)
	if summary, enough := captureCoverage([]Op{one, group, end("c:e", "1")}); enough {
		t.Errorf("a run with one write is valid: %s", summary)
	}
}
