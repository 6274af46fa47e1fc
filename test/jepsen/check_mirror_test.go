package main

import (
	"slices"
	"testing"
)

// mirrorHistory builds a copy with c:x at version 1 and the ID number 5, and then runs the steps
// 10 ms apart, from the time 20 on.
func mirrorHistory(steps ...Step) (ops []Op) {
	for i, s := range append([]Step{headIs(5), scanned("c:x", "1")}, steps...) {
		o := opAt(int64(10*i), s)
		o.Client = readerClient
		ops = append(ops, o)
	}
	return ops
}

func TestMirror(t *testing.T) {
	check := mirrors().Check
	expect := func(name, want string, steps ...Step) { judge(t, name, check, want, mirrorHistory(steps...)...) }
	two, three := set("c:x", "2"), set("c:x", "3")
	x2, x3 := putEntry("c:x", "string", "2"), putEntry("c:x", "string", "3")
	flush, drop, recovery := Step{Do: "flush"}, Step{Do: "changes-drop"}, Step{Do: "recovery"}
	flushed := readAfter(5, resetEntry("flush"))
	expect("equal", "", two, readAfter(5, x2), scanned("c:x", "2"), headIs(6))
	expect("write during the audit", "", two, scanned("c:x", "2"), three, headIs(7), readAfter(5, x2, x3))
	expect("deletion", "", scanned(), headIs(6), readAfter(5, change{op: "del", key: "c:x", left: "0"}))
	expect("stale value", "differs", scanned("c:x", "2"), headIs(5))
	expect("missing key", "differs", scanned("c:x", "1", "c:y", "2"), headIs(5))
	expect("silent flush", "differs", flush, scanned(), headIs(5))
	expect("announced flush", "", flush, scanned(), headIs(6), flushed, headIs(6), scanned(), scanned(), headIs(6))
	expect("error before a rebuild", "differs", scanned(), headIs(5), flush, flushed, headIs(6), scanned())
	expect("overwritten loss", "neither a reset", two, three, readAfter(5, x3), scanned("c:x", "3"), headIs(6))
	expect("silent rollback", "differs", two, readAfter(5, x2), recovery, scanned("c:x", "1"), headIs(6))
	expect("twice", "repeats", two, readAfter(5, x2, x2))
	expect("invented", "no write", readAfter(5, x2))

	expect("gap", "without a reset", two, returningEntries(readAfter(5), 7, x2))
	expect("gap in a group", "without a reset", two, recovery, deliveredFrom(7, x2))
	expect("group moves back", "without a reset", two, deliveredFrom(4, x2))
	expect("recovery moves a group back", "", two, recovery, deliveredFrom(4, x2))
	expect("trimmed", "", two, deliveredFrom(9, resetEntry("trimmed"), x2))
	expect("nothing trimmed", "C7", deliveredFrom(5, resetEntry("trimmed")))
	expect("overflow", "C7", flush, drop, recovery, readAfter(5, resetEntry("overflow")))
	for reason, cause := range map[string]Step{"flush": flush, "created": drop, "unknown-id": drop, "recovery": recovery} {
		read := readAfter(5, resetEntry(reason))
		expect(reason, "", cause, read)
		expect(reason+" before its cause", "C7", read, cause)
		expect(reason+" again after the rebuild", "C7", cause, read, headIs(6), scanned(), readAfter(6, resetEntry(reason)))
	}
}

func TestMirrorCoverage(t *testing.T) {
	rebuild := []Step{deliveredFrom(9, resetEntry("trimmed")), headIs(9), scanned()}
	audit := []Step{set("c:x", "2"), readAfter(9, putEntry("c:x", "string", "2")), scanned("c:x", "2"), headIs(10)}
	expect := func(name string, want bool, steps ...[]Step) {
		if summary, enough := mirrorCoverage(mirrorHistory(slices.Concat(steps...)...)); enough != want {
			t.Errorf("%s: enough is %v: %s", name, enough, summary)
		}
	}
	expect("audit under load", true, rebuild, audit)
	expect("audit of a fresh copy", false, rebuild, []Step{scanned(), headIs(9)})
	expect("only a final audit", false, rebuild, []Step{{Do: "finish"}}, audit)
}
