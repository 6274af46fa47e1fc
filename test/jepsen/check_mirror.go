package main

// The check of the workload mirror replays each reader's copy with its audits (mirror.go). It also
// checks that every reset has a cause, and that a copy got every write between its build and its
// last audit, including those that were overwritten before a scan could notice their absence.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// resetCauses lists the steps that can cause each kind of reset.
var resetCauses = map[string][]string{
	"created":    {"changes-drop", "recovery"},
	"unknown-id": {"changes-drop", "recovery"},
	"trimmed":    {"changes-drop", "recovery"}, // needed only if the reader has missed no number
	"flush":      {"flush"},
	"recovery":   {"recovery"},
}

// mirrorCheck holds a history and counts what its check has covered.
type mirrorCheck struct {
	ops    []Op
	resets map[string]int
	audits int
	writes int          // acknowledged changes that were found in an audited copy
	faults map[*Op]bool // those that began between a copy's build and one of its audits
}

func checkMirrors(ops []Op) (*mirrorCheck, error) {
	k := &mirrorCheck{ops: ops, resets: map[string]int{}, faults: map[*Op]bool{}}
	return k, cmp.Or(checkChangeReads(ops), k.checkPuts(), k.replay(readerClient), k.replay(groupClient), k.replay(slowClient))
}

func (k *mirrorCheck) checkPuts() error {
	w := writersOf(k.ops)
	for _, s := range succeeded(k.ops, changeReads...) {
		for _, c := range s.changes() {
			if _, err := w.of(c); c.op == "put" && err != nil {
				return err
			}
		}
	}
	return nil
}

func (k *mirrorCheck) replay(client int) error {
	m := new(mirror)
	for i := range k.ops {
		o, before := &k.ops[i], m.audited
		if o.Client != client || o.Outcome != OK {
			continue
		}
		interruption, err := m.observe(o)
		if m.audited != before && len(m.applied) > 0 {
			k.audits++
		}
		if interruption != nil {
			err = cmp.Or(k.checkWrites(m), k.checkInterruption(m, o, *interruption))
			m = new(mirror)
		}
		if err != nil {
			return err
		}
	}
	return k.checkWrites(m)
}

func (k *mirrorCheck) checkWrites(m *mirror) error {
	if m.audited == nil {
		return nil
	}
	from, to := m.start.Return, m.audited.Call
	for o := range succeeded(k.ops, versionWrites...) {
		if o.Call <= from || o.Return >= to {
			continue
		}
		for key, version := range versionsWritten(o) {
			if !m.applied[keyVersion{key, version}] {
				return fmt.Errorf("C6: neither a reset nor version %s of %s, written by %s, came between %s and %s",
					version, key, o.summary(), m.start.summary(), m.audited.summary())
			}
			k.writes++
		}
	}
	for o := range stepsOf(k.ops, "fault") {
		if from < o.Call && o.Call < to {
			k.faults[o] = true
		}
	}
	return nil
}

// checkInterruption checks the entry that ended a copy.
func (k *mirrorCheck) checkInterruption(m *mirror, read *Op, c change) error {
	ahead := idNumber(c.id) > idNumber(m.cursor)
	if c.op != "reset" {
		// A recovery can move a consumer group back, so that it repeats entries before the reset.
		if !ahead && k.happened(m.start, read, "recovery") {
			return nil
		}
		return fmt.Errorf("C6: %v follows %s without a reset, in %s", c, m.cursor, read.summary())
	}
	k.resets[c.event]++
	if c.event == "trimmed" && ahead || k.happened(m.start, read, resetCauses[c.event]...) {
		return nil
	}
	return fmt.Errorf("C7: %v after %s has no cause between %s and %s", c, m.cursor, m.start.summary(), read.summary())
}

// happened reports whether one of the steps may have taken effect between two operations.
func (k *mirrorCheck) happened(first, last *Op, steps ...string) bool {
	for o, s := range stepsOf(k.ops, steps...) {
		executed := o.Outcome != Failed || s.Do == "recovery" // records always count as failed
		if executed && o.Call <= last.Return && o.Return >= first.Call {
			return true
		}
	}
	return false
}

// mirrorCoverage requires a reset, and an audit of a copy that had applied entries. The final
// audits, which have neither load nor faults, do not count.
func mirrorCoverage(ops []Op) (summary string, enough bool) {
	if end := slices.IndexFunc(ops, func(o Op) bool { return o.Steps[0].Do == "finish" }); end >= 0 {
		ops = ops[:end]
	}
	k, err := checkMirrors(ops)
	if err != nil {
		return err.Error(), false
	}
	summary = fmt.Sprintf("%d audits under load covered %d changes and %d faults; resets: %s",
		k.audits, k.writes, len(k.faults), strings.TrimPrefix(fmt.Sprint(k.resets), "map"))
	return summary, k.writes > 0 && len(k.resets) > 0
}
