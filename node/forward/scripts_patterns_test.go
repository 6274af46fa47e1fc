package forward

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
)

// patternCaller calls scripts on a server with four groups.
type patternCaller struct {
	patterns keyPatterns
	m        slots.Map
}

func newPatternCaller() *patternCaller {
	c := &patternCaller{}
	for slot := range c.m.Slots {
		c.m.Slots[slot] = uint32(1 + slot%4)
	}
	return c
}

// call has a script use keys. It returns how many of them it had to ask for, and how many it got and didn't use.
func (c *patternCaller) call(script string, args []string, uses ...string) (asked, unused int) {
	op := fsm.Op{Cmd: fsm.CommandOf("EVALSHA"), Args: [][]byte{[]byte("EVALSHA"), []byte(script), []byte("1")}}
	for _, a := range args {
		op.Args = append(op.Args, []byte(a))
	}
	u := fsm.Unit{Ops: []fsm.Op{op}}
	c.patterns.predict(&c.m, &u.Ops[0])
	var wanted []fsm.NeededKey
	for _, key := range uses {
		sent := slices.ContainsFunc(u.Ops[0].Also, func(k fsm.NeededKey) bool { return string(k.Key) == key && k.Writes })
		if !sent && c.m.Slots[hashslot.Of([]byte(key))] != c.m.Slots[hashslot.Of(op.Args[firstSource])] {
			wanted = append(wanted, fsm.NeededKey{Key: []byte(key)})
		}
	}
	if wanted != nil {
		c.patterns.learn(&op, wanted)
	}
	for _, k := range u.Ops[0].Also {
		if !slices.Contains(uses, string(k.Key)) {
			unused++
		}
	}
	return len(wanted), unused
}

// TestPatterns: names that follow from the arguments are sent along, and those that a script has ceased to use aren't.
func TestPatterns(t *testing.T) {
	c := newPatternCaller()
	const calls = 1000
	round := func(uses func(job, owner string, i int) []string) (asked, unused int) {
		for i := range calls {
			job, owner := fmt.Sprint("job:", i), fmt.Sprint("worker-", i%7)
			a, u := c.call("sha", []string{job, "", owner}, uses(job, owner, i)...)
			asked, unused = asked+min(a, 1), unused+u
		}
		return asked, unused
	}
	asked, unused := round(func(job, owner string, _ int) []string {
		return []string{job + ":lock", "of:" + owner + ":" + job, "events"}
	})
	if asked > calls/probeEvery+10 || unused > 0 {
		t.Errorf("of %d calls %d have asked for keys, and %d keys were sent in vain", calls, asked, unused)
	}
	fromData := func(job, _ string, i int) []string { return []string{job + ":lock", fmt.Sprint("next/", i*7919)} }
	round(fromData)
	if _, unused = round(fromData); unused > 0 {
		t.Errorf("%d keys were sent that the script uses no more, or that it has from the data", unused)
	}
	if asked, _ = round(func(job, _ string, _ int) []string { return []string{job + ":lock"} }); asked > calls/probeEvery+10 {
		t.Errorf("names from the data have pushed a pattern out: %d calls have asked", asked)
	}
}

// TestPatternsAreBounded: neither many scripts nor many or long names are kept without end.
func TestPatternsAreBounded(t *testing.T) {
	c := newPatternCaller()
	for i := range 3 * maxScripts {
		c.call(fmt.Sprint("script", i), []string{"k"}, "a", "b", "c", "d")
		c.call("one", []string{"k"}, fmt.Sprint("x", i), fmt.Sprint("y", i), string(bytes.Repeat([]byte("z"), longestName+i+1)))
	}
	if n := len(c.patterns.scripts); n == 0 || n > maxScripts {
		t.Errorf("%d scripts are known", n)
	}
	for _, h := range c.patterns.scripts {
		if len(h.patterns) > maxPatterns || slices.ContainsFunc(h.patterns, func(p pattern) bool { return len(p.name(nil)) > longestName }) {
			t.Fatalf("a script has %v", h.patterns)
		}
	}
}
