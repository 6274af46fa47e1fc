package main

// A mirror is a copy of the captured keys, built as docs/changes.md describes. A rebuild hides all
// earlier errors, so a mirror is audited throughout a run, and not only at its end. An audit scans
// the data, calls HEAD, and reads the stream up to that ID. Unless a reset intervenes, the mirror
// must pass through the scanned state of every key on the way.
//
// A mirror's state depends only on its client's operations, so the check can replay them.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// mirror is such a copy. The zero value is a copy that has just been cleared.
type mirror struct {
	start   *Op               // the HEAD at which the build began
	keys    map[string]string // versions; nil until the first scan
	cursor  string            // the last ID that was read
	partial []change          // the entries of an operation that has not been read completely
	applied map[keyVersion]bool

	unmatched map[string]string // scanned versions that the copy has yet to reach; nil outside audits
	target    *Op               // the HEAD at which the current audit ends
	audited   *Op               // the HEAD of the last audit that passed
}

// observe applies an acknowledged operation of the mirror's client. It returns the entry, if any,
// that requires a rebuild: a reset, or one that does not follow the cursor.
func (m *mirror) observe(o *Op) (interruption *change, err error) {
	switch s := o.Steps[0]; {
	case s.Do == "changes-head" && m.start == nil:
		m.start, m.cursor = o, s.reply()
	case s.Do == "changes-head":
		m.target = o
		return nil, m.endAudit()
	case s.Do == "data" && m.keys == nil:
		m.keys, m.applied = s.versions(), map[keyVersion]bool{}
	case s.Do == "data":
		m.beginAudit(s.versions())
	case slices.Contains(changeReads, s.Do):
		for _, c := range s.changes() {
			if c.op == "reset" || idNumber(c.id) != idNumber(m.cursor)+1 {
				return &c, nil
			}
			if err := cmp.Or(m.apply(c), m.endAudit()); err != nil {
				return nil, err
			}
		}
	}
	return nil, nil
}

func (m *mirror) apply(c change) error {
	m.cursor, m.partial = c.id, append(m.partial, c)
	if c.left != "0" {
		return nil
	}
	for _, c := range m.partial {
		if c.op == "put" {
			if m.applied[keyVersion{c.key, c.version()}] {
				return fmt.Errorf("C1: %v repeats an earlier entry", c)
			}
			m.applied[keyVersion{c.key, c.version()}] = true
		}
		m.keys[c.key] = c.version()
		m.match(c.key)
	}
	m.partial = nil
	return nil
}

func (m *mirror) beginAudit(scanned map[string]string) {
	m.unmatched = scanned
	for key := range m.keys {
		if _, found := scanned[key]; !found {
			scanned[key] = ""
		}
	}
	for key := range scanned {
		m.match(key)
	}
}

func (m *mirror) match(key string) {
	if m.unmatched[key] == m.keys[key] {
		delete(m.unmatched, key)
	}
}

// endAudit completes the current audit if the copy has reached its target.
func (m *mirror) endAudit() error {
	if m.target == nil || m.cursor != m.target.Steps[0].reply() {
		return nil
	}
	if len(m.unmatched) > 0 {
		key := slices.Min(slices.Collect(maps.Keys(m.unmatched)))
		return fmt.Errorf("C6: the copy differs from the data at %s, the reply to %s: %s has version %q instead of %q",
			m.cursor, m.target.summary(), key, m.keys[key], m.unmatched[key])
	}
	m.audited, m.target, m.unmatched = m.target, nil, nil
	return nil
}
