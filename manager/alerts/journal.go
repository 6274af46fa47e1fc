package alerts

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file keeps alerts working during an outage: a time in which this manager cannot reach a
// majority, and so cannot write the replicated state that normally holds them. Its Watcher, which
// raises alerts, and its Tellers, which send them, then write to a local journal instead. When the
// majority is back, the journal is merged into the state, so that the event log covers the outage
// and alerts that were already sent are not repeated.

const (
	// maxJournalEvents bounds the events of one outage. Later ones are dropped.
	maxJournalEvents = 1000
	// mergedField maps each machine's ID to the Changed time of its last merged journal, so that a
	// merge is not repeated after a crash or a lost reply.
	mergedField = "alertoutages"
)

// errNoMajority is logged with each event of an outage.
var errNoMajority = errors.New("this manager cannot reach a majority")

// journal is the Cluster of the Watcher and the Tellers during an outage. It applies their changes
// on top of the last known state and keeps them in a local file. Safe for concurrent use.
type journal struct {
	member Member
	file   string
	warn   func(text string, why error)

	mu     sync.Mutex
	record outageRecord // guarded by mu
}

// outageRecord is the content of the journal's file. The zero value means that there is no outage.
type outageRecord struct {
	Cluster string    `json:"cluster"` // its ID
	Began   time.Time `json:"began"`
	Changed time.Time `json:"changed"`
	// Fields are the alerts and messages that were written, by their names in State.Others.
	Fields map[string]json.RawMessage `json:"fields"`
	Events []system.Event             `json:"events"`
	// Unreachable maps machines whose failure is not in the log to the time of that failure.
	Unreachable map[int]time.Time `json:"unreachable,omitempty"`
}

// openJournal loads the journal that an earlier process left in file, if there is one.
func openJournal(m Member, file string, warn func(string, error)) *journal {
	j, r := &journal{member: m, file: file, warn: warn}, outageRecord{}
	err := state.ReadJSON(file, &r)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		warn("cannot read the outage journal; its alerts may be sent again", err)
	}
	if err != nil || r.Cluster != m.State().Cluster.ID || r.Fields == nil {
		return j
	}
	// The process that was sending these messages has ended, so do not wait for it.
	saved := &state.State{Others: r.Fields}
	for _, w := range []channel{byMail, byWebhook} {
		if pending := (message{}); saved.Other(messageField+w.name, &pending) {
			pending.Sending = time.Time{}
			if err := saved.SetOther(messageField+w.name, &pending); err != nil {
				warn("cannot resume an alert message", err)
			}
		}
	}
	r.Fields = saved.Others
	j.record = r
	return j
}

// journaled reports whether the journal keeps changes to a field of the state.
func journaled(field string) bool {
	return strings.HasPrefix(field, messageField) ||
		slices.ContainsFunc(outageAlerts, func(name string) bool { return strings.HasPrefix(field, alertField+name+"-") })
}

// begin starts an outage at now unless one is in progress, and returns when it started.
func (j *journal) begin(now time.Time) time.Time {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.record.Began.IsZero() {
		j.record = outageRecord{Cluster: j.member.State().Cluster.ID, Began: now, Fields: map[string]json.RawMessage{}}
		j.saveLocked()
	}
	return j.record.Began
}

// saveLocked writes the file. A full disk must not stop alerts, so a failure is only logged.
func (j *journal) saveLocked() {
	j.record.Changed = time.Now()
	if err := state.WriteJSON(j.file, &j.record); err != nil {
		j.warn("cannot write the outage journal; alerts may be sent again after a restart", err)
	}
}

// view returns s with the journal's fields.
func (j *journal) view(s *state.State) *state.State {
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.record.Fields) == 0 {
		return s
	}
	return overlay(s, j.record.Fields, func(string) bool { return true })
}

// state returns the state that the journal's Watcher and Tellers work on.
func (j *journal) state() *state.State {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.stateLocked()
}

// stateLocked omits other alerts and the leader's messages, which the next leader will handle.
func (j *journal) stateLocked() *state.State {
	return overlay(j.member.State(), j.record.Fields, func(field string) bool {
		return !strings.HasPrefix(field, messageField) && (journaled(field) || !strings.HasPrefix(field, alertField))
	})
}

// overlay returns a shallow copy of s whose Others are the ones to keep, overwritten by fields.
func overlay(s *state.State, fields map[string]json.RawMessage, keep func(field string) bool) *state.State {
	merged := *s
	merged.Others = map[string]json.RawMessage{}
	for field, text := range s.Others {
		if keep(field) {
			merged.Others[field] = text
		}
	}
	maps.Copy(merged.Others, fields)
	return &merged
}

// Change implements Cluster. edit may modify only State.Others.
func (j *journal) Change(_ context.Context, _ string, edit func(*state.State) ([]system.Event, error)) (*state.State, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	s := j.stateLocked()
	before := maps.Clone(s.Others)
	happened, err := edit(s)
	if err != nil || happened == nil {
		return s, err
	}
	fields := maps.Clone(j.record.Fields)
	maps.DeleteFunc(fields, func(field string, _ json.RawMessage) bool { return s.Others[field] == nil })
	changed := len(fields) != len(j.record.Fields)
	for field, text := range s.Others {
		if journaled(field) && !bytes.Equal(text, before[field]) {
			fields[field], changed = text, true
		}
	}
	j.record.Fields = fields
	for _, e := range happened[:min(len(happened), max(0, maxJournalEvents-len(j.record.Events)))] {
		j.warn(events.Line(e.Text), errNoMajority)
		// The log is ordered by the time of storing, so the real time goes into the text.
		if e.Type != events.QuorumLost {
			e.Text = fmt.Sprintf("seen by machine %d at %s UTC: %s", j.member.Machine(), time.Now().UTC().Format(time.DateTime), e.Text)
		}
		j.record.Events, changed = append(j.record.Events, e), true
	}
	if changed {
		j.saveLocked()
	}
	return s, nil
}

// merge moves the journal into the state and ends the outage. The leading manager then announces
// the recovery and ends the other alerts as usual. It must not run concurrently with Change.
func (j *journal) merge(ctx context.Context) error {
	j.mu.Lock()
	r := j.record
	j.mu.Unlock()
	if r.Began.IsZero() {
		return nil
	}
	if len(r.Fields) > 0 || len(r.Events) > 0 {
		edit := func(s *state.State) ([]system.Event, error) { return r.mergeInto(s, j.member.Machine(), time.Now()) }
		if _, err := j.member.Change(ctx, "", edit); err != nil {
			return fmt.Errorf("merge the outage journal: %w", err)
		}
	}
	j.mu.Lock()
	j.record = outageRecord{}
	j.mu.Unlock()
	if err := os.Remove(j.file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// mergeInto writes a machine's record into s and returns the events for the log.
func (r *outageRecord) mergeInto(s *state.State, machine int, now time.Time) ([]system.Event, error) {
	merged := map[int]time.Time{}
	if s.Other(mergedField, &merged); merged[machine].Equal(r.Changed) {
		return nil, nil
	}
	maps.DeleteFunc(merged, func(id int, _ time.Time) bool { return s.Machines[id] == nil })
	merged[machine] = r.Changed
	local, stored := &state.State{Others: r.Fields}, Stored(s)
	happened := append([]system.Event{}, r.Events...)
	for field, a := range Stored(local) {
		if a.Name == events.QuorumLost && a.On {
			a.On, a.Since = false, now.UTC().Truncate(time.Second)
			happened = append(happened, a.event(r.Began)...)
		}
		if err := s.SetOther(field, mergeAlert(stored[field], a)); err != nil {
			return nil, err
		}
	}
	for _, w := range []channel{byMail, byWebhook} {
		if err := mergeMessage(s, local, messageField+w.name); err != nil {
			return nil, err
		}
	}
	return happened, s.SetOther(mergedField, merged)
}

// mergeAlert combines an alert of the state, which may be nil, with the journal's. If either was
// announced, so is the result: its end is then announced, and its start is not repeated.
func mergeAlert(stored, local *Alert) *Alert {
	if stored == nil {
		return local
	}
	result, told := *local, map[string]bool{}
	if stored.On {
		result = *stored
	}
	for _, w := range []channel{byMail, byWebhook} {
		told[w.name] = stored.Told[w.name] || local.Told[w.name]
	}
	result.Told = told
	return &result
}

// mergeMessage hands an undelivered message in local over to the leading manager.
func mergeMessage(s, local *state.State, field string) error {
	var m, pending message
	if !local.Other(field, &m) {
		return nil
	}
	if s.Other(field, &pending) { // there is only one message per channel
		m.ID, m.Lines = state.NewActionID(), append(pending.Lines, m.Lines...)
		m.To = slices.Compact(slices.Sorted(slices.Values(append(pending.To, m.To...))))
	}
	m.Sending, m.Next = time.Time{}, time.Time{}
	return s.SetOther(field, &m)
}
