package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// captureReplay applies the stream of the workload capture one operation at a time. Each entry
// must be the result of running its write on the state that the earlier entries describe.
type captureReplay struct {
	writers writers
	state   map[string]change // the last entry of each key
	applied map[keyVersion]bool
}

func replayCapture(entries []change, w writers) error {
	r := captureReplay{writers: w, state: map[string]change{}, applied: map[keyVersion]bool{}}
	first := 1 // entry 0 is the reset "created"
	for i := first; i < len(entries); i++ {
		c := entries[i]
		if i > first && integer(c.left) != integer(entries[i-1].left)-1 {
			return fmt.Errorf("C3: %v follows %v", c, entries[i-1])
		}
		if c.left != "0" {
			continue
		}
		if err := r.apply(entries[first : i+1]); err != nil {
			return err
		}
		first = i + 1
	}
	return nil
}

// apply checks and applies the entries of one operation.
func (r *captureReplay) apply(entries []change) error {
	var writer *Op
	puts, sum := map[string]change{}, 0
	for _, c := range entries {
		if c.op != "put" {
			if err := r.remove(c); err != nil {
				return err
			}
			continue
		}
		o, err := r.writers.of(c)
		switch {
		case err != nil:
			return err
		case r.applied[keyVersion{c.key, c.version()}]:
			return fmt.Errorf("C1: %v repeats an earlier entry", c)
		case writer != nil && writer != o:
			return fmt.Errorf("C3: %v is among the entries of another operation", c)
		}
		writer, puts[c.key], r.applied[keyVersion{c.key, c.version()}] = o, c, true
		sum += c.balance() - r.state[c.key].balance()
	}
	if writer == nil {
		return nil
	}
	last := entries[len(entries)-1]
	if keys := len(versionsWritten(writer)); len(puts) != keys {
		return fmt.Errorf("C3: %s wrote %d keys, but has %d entries up to %v", writer.summary(), keys, len(puts), last)
	}
	if sum != 0 {
		return fmt.Errorf("C1 or C2: the sum of all balances is %d instead of 0 at %v", sum, last)
	}
	if err := r.checkOrder(writer, puts); err != nil {
		return err
	}
	maps.Copy(r.state, puts)
	return nil
}

// remove applies a deletion. The clients delete nothing, so it must be an expiry or an eviction.
func (r *captureReplay) remove(c change) error {
	before := r.state[c.key]
	caused := c.event == "evicted" || c.event == "expired" && c.value == before.value
	if c.op != "del" || !caused || !before.volatile() || c.expires != before.expires || c.kind != before.kind {
		return fmt.Errorf("C1 or C2: %v is not the expiry or eviction of %v", c, before)
	}
	r.state[c.key] = c
	return nil
}

// checkOrder checks that an operation follows those whose writes it read or overwrote.
func (r *captureReplay) checkOrder(o *Op, puts map[string]change) error {
	for key, c := range puts {
		if previous := r.writers[r.state[key].version()]; previous != nil && o.Return < previous.Call {
			return fmt.Errorf("C2: %v follows %v, which was written later", c, r.state[key])
		}
	}
	for _, s := range o.Steps {
		if slices.Contains(versionReads, s.Do) && s.reply() != "" && !r.applied[keyVersion{s.Key, s.reply()}] {
			return fmt.Errorf("C2: %s precedes version %s of %s, which it read", o.summary(), s.reply(), s.Key)
		}
		for i, key := range strings.Fields(s.Key) {
			if !s.explains(i, r.state[key], puts[key]) {
				return fmt.Errorf("C1 or C2: %s %s with the reply %q does not lead from %v to %v", s.Do, s.Value, s.Got, r.state[key], puts[key])
			}
		}
	}
	return nil
}

// explains reports whether a step and its reply agree with the change of its key number i.
func (s Step) explains(i int, before, after change) bool {
	// There is no reply if the outcome is unknown, or if SET GET found that the key had expired.
	replied := func(want any) bool { return i >= len(s.Got) || s.Got[i] == fmt.Sprint(want) }
	credited := func(amount int) bool { return after.balance() == before.balance()+amount && replied(after.balance()) }
	switch s.Do {
	case "append":
		return slices.Equal(after.list(), append(before.list(), s.Value)) && replied(len(after.list()))
	case "swap-expiring":
		return after.volatile() && replied(before.version())
	case "credit":
		return credited(integer(s.Value))
	case "pay":
		return credited([]int{-1, 1}[i] * integer(s.word(1)))
	}
	return true
}
