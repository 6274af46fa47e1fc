package main

// This file parses the entries of a capture, and has the checks that apply to every read of one.
// C1 to C9 are the guarantees in docs/changes.md.

import (
	"encoding/json"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
)

var changeFields = []string{"op", "key", "event", "type", "expires", "left", "form", "value"}

// change is an entry of a capture's stream.
type change struct {
	id, op, key, event, kind, expires, left, form, value string
}

func (c change) String() string {
	return fmt.Sprintf("entry %s (%s %s %s %q, left %s)", c.id, c.op, c.key, c.event, c.value, c.left)
}

// idNumber returns the part of an entry ID that rises by one.
func idNumber(id string) int {
	_, number, _ := strings.Cut(id, "-")
	return integer(number)
}

// integer returns 0 for anything but an integer.
func integer(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}

// list and hash return nothing if the value has another form, which the checks then report.
func (c change) list() (elements []string) {
	_ = json.Unmarshal([]byte(c.value), &elements)
	return elements
}

func (c change) hash() (fields map[string]string) {
	_ = json.Unmarshal([]byte(c.value), &fields)
	return fields
}

func (c change) balance() int { return integer(c.hash()["balance"]) }

func (c change) volatile() bool { return c.op == "put" && c.expires != "0" }

// version returns the unique number of the operation that wrote the key, or "" for a deletion.
func (c change) version() string {
	switch {
	case c.op != "put":
		return ""
	case c.kind == "hash":
		return c.hash()["version"]
	case c.kind == "list":
		if elements := c.list(); len(elements) > 0 {
			return elements[len(elements)-1]
		}
	}
	return c.value
}

// changes returns the entries in a reply to XREAD or XREADGROUP, up to the first malformed one.
func (s Step) changes() (entries []change) {
	if len(s.Got) == 0 {
		return nil
	}
	for f := range slices.Chunk(s.Got[1:], 1+2*len(changeFields)) {
		for i, name := range changeFields {
			if len(f) <= 2+2*i || f[1+2*i] != name {
				return entries
			}
		}
		entries = append(entries, change{f[0], f[2], f[4], f[6], f[8], f[10], f[12], f[14], f[16]})
	}
	return entries
}

// word returns one of the space-separated arguments in a step's value.
func (s Step) word(i int) string { return strings.Fields(s.Value)[i] }

// reply returns a reply that is a single string, or "" for a null.
func (s Step) reply() string { return strings.Join(s.Got, "") }

// succeeded is like stepsOf, but yields only acknowledged operations.
func succeeded(ops []Op, kinds ...string) iter.Seq2[*Op, Step] {
	return func(yield func(*Op, Step) bool) {
		for o, s := range stepsOf(ops, kinds...) {
			if o.Outcome == OK && !yield(o, s) {
				return
			}
		}
	}
}

// checkChangeReads checks each reply on its own, and that all replies agree about each ID.
func checkChangeReads(ops []Op) error {
	byID := map[string]change{}
	for o, s := range succeeded(ops, changeReads...) {
		entries := s.changes()
		if err := checkChangeReply(s, entries); err != nil {
			return fmt.Errorf("%w, in %s", err, o.summary())
		}
		for _, c := range entries {
			if c.op == "reset" { // it may bear the ID of a trimmed entry
				continue
			}
			if other, seen := byID[c.id]; seen && other != c {
				return fmt.Errorf("C1: readers disagree: one got %v, and %s got %v", other, o.summary(), c)
			}
			byID[c.id] = c
		}
	}
	return nil
}

func checkChangeReply(s Step, entries []change) error {
	if len(s.Got) > 0 && len(s.Got) != 1+len(entries)*(1+2*len(changeFields)) {
		return fmt.Errorf("malformed entry after %d valid ones", len(entries))
	}
	if len(entries) == 0 || s.Do == "changes-pending" {
		return nil
	}
	previous := ""
	if s.Do == "changes-read" {
		previous = s.word(1)
	}
	for _, c := range entries {
		if previous != "" && c.op != "reset" && idNumber(c.id) != idNumber(previous)+1 {
			return fmt.Errorf("C6: %v follows %s without a reset", c, previous)
		}
		previous = c.id
	}
	if last := entries[len(entries)-1]; last.left != "0" && len(entries) < integer(s.word(0)) {
		return fmt.Errorf("C3: the stream ends within an operation, at %v", last)
	}
	return nil
}

// versionsWritten returns the version that an operation gives to each captured key if it runs.
func versionsWritten(o *Op) map[string]string {
	versions := map[string]string{}
	for _, s := range o.Steps {
		declined := s.Do == "pay" && o.Outcome == OK && len(s.Got) == 0
		if declined || !slices.Contains(versionWrites, s.Do) {
			continue
		}
		for key := range strings.FieldsSeq(s.Key) {
			if strings.HasPrefix(key, capturedPrefix) {
				versions[key] = s.word(0)
			}
		}
	}
	return versions
}

// writers holds the operations of a history by the version that they write.
type writers map[string]*Op

func writersOf(ops []Op) writers {
	w := writers{}
	for o, s := range stepsOf(ops, versionWrites...) {
		w[s.word(0)] = o
	}
	return w
}

// of returns the operation that caused a put entry.
func (w writers) of(c change) (*Op, error) {
	o := w[c.version()]
	switch {
	case o == nil || versionsWritten(o)[c.key] == "":
		return nil, fmt.Errorf("C1: %v matches no write of a captured key", c)
	case o.Outcome == Failed:
		return nil, fmt.Errorf("C1: %v is from %s, which failed with %q", c, o.summary(), o.Error)
	}
	return o, nil
}
