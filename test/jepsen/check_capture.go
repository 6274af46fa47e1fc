package main

// The check of the workload capture assembles the stream from all reads, replays it against the
// clients' writes (check_capture_replay.go), and compares it with their other replies.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sort"
)

type keyVersion struct{ key, version string }

// captureLog is a stream that was never trimmed. The entry with the ID number n has the index n-1.
type captureLog struct {
	entries []change
	seenAt  []int64            // when a client first had this entry or a later one
	numbers map[keyVersion]int // the ID number of each put
	// data is the final scan. Its value is the ID that the stream had then. It is nil if the run
	// was aborted, in which case the end of the stream is unknown.
	data *Step
}

func checkCapture(ops []Op) error {
	l, err := readCaptureLog(ops)
	if err != nil {
		return err
	}
	return cmp.Or(checkChangeReads(ops), replayCapture(l.entries, writersOf(ops)),
		l.checkWrites(ops), l.checkReads(ops), l.checkData(), l.checkGroup(ops))
}

func readCaptureLog(ops []Op) (*captureLog, error) {
	byNumber, seenAt := map[int]change{}, map[int]int64{}
	for o, s := range succeeded(ops, changeReads...) {
		for _, c := range s.changes() {
			n := idNumber(c.id)
			if (c.op == "reset") != (n == 1) || n == 1 && c.event != "created" {
				return nil, fmt.Errorf("C7: %s got %v, but the only reset must be a first entry \"created\"", o.summary(), c)
			}
			if other, seen := byNumber[n]; seen && other.id != c.id {
				return nil, fmt.Errorf("C1: %v and %v have the same number", other, c)
			}
			byNumber[n], seenAt[n] = c, min(o.Return, cmp.Or(seenAt[n], forever))
		}
	}
	l := &captureLog{numbers: map[keyVersion]int{}}
	for n := 1; byNumber[n].id != ""; n++ {
		c := byNumber[n]
		l.entries, l.seenAt = append(l.entries, c), append(l.seenAt, seenAt[n])
		if c.op == "put" {
			l.numbers[keyVersion{c.key, c.version()}] = n
		}
	}
	for i := len(l.seenAt) - 2; i >= 0; i-- {
		l.seenAt[i] = min(l.seenAt[i], l.seenAt[i+1])
	}
	for _, s := range succeeded(ops, "data") {
		l.data = &s
	}
	return l, nil
}

// checkWrites checks that each acknowledged write is in the stream, and that later HEADs cover it.
func (l *captureLog) checkWrites(ops []Op) error {
	var heads []*Op
	for o := range succeeded(ops, "changes-head") {
		heads = append(heads, o)
	}
	slices.SortFunc(heads, func(a, b *Op) int { return cmp.Compare(a.Call, b.Call) })
	number := func(head *Op) int { return idNumber(head.Steps[0].reply()) }
	lowest := slices.Clone(heads) // the lowest reply from each call on
	for i := len(lowest) - 2; i >= 0; i-- {
		if number(lowest[i+1]) < number(lowest[i]) {
			lowest[i] = lowest[i+1]
		}
	}
	for o := range succeeded(ops, versionWrites...) {
		next := sort.Search(len(heads), func(i int) bool { return heads[i].Call > o.Return })
		for key, version := range versionsWritten(o) {
			n, found := l.numbers[keyVersion{key, version}]
			if !found && (l.data != nil || next < len(heads) && number(lowest[next]) <= len(l.entries)) {
				return fmt.Errorf("C1: version %s of %s, written by %s, is missing from the stream", version, key, o.summary())
			}
			if next < len(heads) && number(lowest[next]) < n {
				return fmt.Errorf("C5: %s replied %s, which is before %v of %s",
					lowest[next].summary(), lowest[next].Steps[0].reply(), l.entries[n-1], o.summary())
			}
		}
	}
	return nil
}

// checkReads checks that no read returns an older state than an entry that a client had before.
func (l *captureLog) checkReads(ops []Op) error {
	indexes := map[string][]int{}
	for i, c := range l.entries {
		indexes[c.key] = append(indexes[c.key], i)
	}
	for o, s := range succeeded(ops, versionReads...) {
		n, found := l.numbers[keyVersion{s.Key, s.reply()}]
		if s.reply() != "" && !found && l.data != nil {
			return fmt.Errorf("C1: %s read version %s of %s, which is missing from the stream", o.summary(), s.reply(), s.Key)
		}
		own := indexes[s.Key]
		seen := sort.Search(len(own), func(i int) bool { return l.seenAt[own[i]] >= o.Call })
		if seen == 0 {
			continue
		}
		c := l.entries[own[seen-1]]
		if found && n < idNumber(c.id) || s.reply() == "" && c.op == "put" && !c.volatile() {
			return fmt.Errorf("C4: %s read version %q after a client had seen %v", o.summary(), s.reply(), c)
		}
	}
	return nil
}

// final returns the entries up to the final scan.
func (l *captureLog) final() []change {
	if l.data == nil {
		return nil
	}
	return l.entries[:min(idNumber(l.data.Value), len(l.entries))]
}

func (l *captureLog) checkData() error {
	if l.data == nil {
		return nil
	}
	state := map[string]change{}
	for _, c := range l.final() {
		state[c.key] = c
	}
	return compareData(state, *l.data)
}

// compareData compares the last entry of each key with a scan.
func compareData(state map[string]change, data Step) error {
	versions := data.versions()
	for _, key := range slices.AppendSeq(slices.Collect(maps.Keys(state)), maps.Keys(versions)) {
		if c := state[key]; c.version() != versions[key] {
			return fmt.Errorf("C1: %s ends with version %q, but its last entry %q has %q", key, versions[key], c.id, c.version())
		}
	}
	return nil
}

// checkGroup checks that the consumer group got each entry once. An entry whose delivery had an
// unknown outcome must be pending.
func (l *captureLog) checkGroup(ops []Op) error {
	got := map[string]bool{}
	for o, s := range succeeded(ops, "changes-deliver", "changes-pending") {
		for _, c := range s.changes() {
			if got[c.id] && s.Do == "changes-deliver" {
				return fmt.Errorf("C1: the group got %v again in %s", c, o.summary())
			}
			got[c.id] = true
		}
	}
	for _, c := range l.final() {
		if !got[c.id] {
			return fmt.Errorf("C6: the group never got %v", c)
		}
	}
	return nil
}

// captureCoverage requires an operation on several keys, a deletion, and the final comparison.
func captureCoverage(ops []Op) (summary string, enough bool) {
	l, err := readCaptureLog(ops)
	if err != nil {
		return err.Error(), false
	}
	events, multiKey, heads := map[string]int{}, 0, 0
	for _, c := range l.final() {
		events[c.event]++
		if c.op == "put" && c.left == "1" {
			multiKey++
		}
	}
	for range succeeded(ops, "changes-head") {
		heads++
	}
	summary = fmt.Sprintf("%d entries, %d operations on several keys, %d expiries, %d evictions, %d heads",
		len(l.entries), multiKey, events["expired"], events["evicted"], heads)
	return summary, multiKey > 0 && events["expired"]+events["evicted"] > 0
}
