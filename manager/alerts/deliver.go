package alerts

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// This file notifies operators when alerts start and end. Alert.Told records what each channel last
// announced, and all alerts that differ from it form the next message. That message is stored in
// the cluster's replicated state before it is sent. It can thus be retried while the mail server or
// webhook is failing, and by another manager if this one dies.

// channel is a delivery method for alerts: email or webhook.
type channel struct {
	name  string // the key in Alert.Told, and the suffix of messageField
	ready func(o *Sender) bool
	// to returns the recipients of a message, or nil if there are none.
	to func(s *state.State, lines []Line) []int
	// connect returns a function that sends to one recipient, and one that closes the connection.
	connect func(ctx context.Context, s *state.State) (send sendFunc, end func(), err error)
}

// sendFunc sends a message to one recipient. A *permanentError is not retried.
type sendFunc func(ctx context.Context, s *state.State, m *message, to int) error

// permanentError is a delivery failure that retrying cannot fix.
type permanentError struct{ error }

func (f *permanentError) Unwrap() error { return f.error }

// message is a notification that is stored in the state until it has been delivered.
type message struct {
	ID    string    `json:"id"`
	Lines []Line    `json:"lines"`
	To    []int     `json:"to"` // remaining recipients: user IDs, or 0 for the webhook
	Began time.Time `json:"began"`
	Tries int       `json:"tries,omitempty"`
	Next  time.Time `json:"next,omitzero"` // the earliest retry
	// Sending is when a manager began the current attempt, or zero between attempts.
	Sending time.Time `json:"sending,omitzero"`
	Problem string    `json:"problem,omitempty"` // why the last attempt failed
}

const (
	messageField = "alertmessage:"
	batchDelay   = 15 * time.Second // lets alerts with a common cause share a message
	messageEvery = time.Minute      // minimum interval between messages
	sendTimeout  = 30 * time.Second // for one attempt, with all its recipients
	// lostAfter is how long an attempt may stay unfinished before its manager is presumed dead.
	lostAfter           = 2 * time.Minute
	firstPause          = 10 * time.Second // before the first retry; doubles each time
	longestPause        = 10 * time.Minute
	dropAfter           = 24 * time.Hour
	maxProblemBytes     = 300
	maxListedRejections = 5 // per event
)

// Teller sends alert notifications over one channel. Safe for concurrent use.
type Teller struct {
	Cluster Cluster
	channel channel

	// Owned by step, which never runs concurrently.
	id   string       // of the last message
	done map[int]bool // its finished recipients, which the state may not record yet

	mu   sync.Mutex
	last time.Time // the time of the last delivery; guarded by mu
}

// ByMail returns the task that sends alerts by email.
func ByMail(c Cluster) control.Task { return (&Teller{Cluster: c, channel: byMail}).Task() }

// ByWebhook returns the task that posts alerts to the webhook.
func ByWebhook(c Cluster) control.Task { return (&Teller{Cluster: c, channel: byWebhook}).Task() }

// Task returns the leading manager's task for this channel.
func (t *Teller) Task() control.Task {
	return control.Task{Name: "send alerts by " + t.channel.name, Due: func(s *state.State, _ int) bool { return t.due(s, time.Now()) }, Step: t.step}
}

// waiting returns the alerts whose start or end has not been announced. It returns nil until one of
// them is batchDelay old and the rate limit allows a message.
func (t *Teller) waiting(s *state.State, now time.Time) (lines []*Alert) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.channel.ready(SenderOf(s)) || now.Sub(t.last) < messageEvery {
		return nil
	}
	long := false
	for _, a := range sorted(Stored(s)) {
		if a.On != a.Told[t.channel.name] {
			lines, long = append(lines, a), long || now.Sub(a.Since) >= batchDelay
		}
	}
	if !long {
		return nil
	}
	return lines
}

func (t *Teller) due(s *state.State, now time.Time) bool {
	m := message{}
	if !s.Other(messageField+t.channel.name, &m) {
		return t.waiting(s, now) != nil
	}
	return now.After(m.Next) && now.Sub(m.Sending) > lostAfter || !t.channel.ready(SenderOf(s))
}

func (t *Teller) step(ctx context.Context, _ *state.State, _ int) error {
	m := &message{}
	s, err := t.Cluster.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		*m = message{}
		return t.begin(s, m, time.Now())
	})
	if err != nil || m.ID == "" {
		return err
	}
	refused, err := t.send(ctx, s, m)
	_, stored := t.Cluster.Change(context.WithoutCancel(ctx), "", func(s *state.State) ([]system.Event, error) { return t.end(s, m.ID, refused, err, time.Now()) })
	return stored
}

// begin claims the pending message for this manager, or creates a new one, and returns it in m.
// m.ID is empty if there is nothing to send.
func (t *Teller) begin(s *state.State, m *message, now time.Time) ([]system.Event, error) {
	name := messageField + t.channel.name
	if !t.due(s, now) {
		return nil, nil
	}
	if !s.Other(name, m) {
		for _, a := range t.waiting(s, now) {
			told := map[string]bool{t.channel.name: a.On}
			for way, on := range a.Told {
				if way != t.channel.name {
					told[way] = on
				}
			}
			a.Told = told
			if err := s.SetOther(a.field(), a); err != nil {
				return nil, err
			}
			m.Lines = append(m.Lines, a.line())
		}
		m.Began, m.To = now.UTC().Truncate(time.Second), t.channel.to(s, m.Lines)
		if m.To == nil {
			return []system.Event{}, nil // no subscribers
		}
		m.ID = state.NewActionID()
	} else if !t.channel.ready(SenderOf(s)) { // the channel was disabled meanwhile
		m.ID = ""
		return []system.Event{}, s.SetOther(name, nil)
	}
	m.Sending = now.UTC()
	return []system.Event{}, s.SetOther(name, m)
}

// send delivers a message to its remaining recipients. refused lists the permanent failures, and
// err is a failure that can be retried.
func (t *Teller) send(ctx context.Context, s *state.State, m *message) (refused []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if t.id != m.ID {
		t.id, t.done = m.ID, map[int]bool{}
	}
	send, end, err := t.channel.connect(ctx, s)
	if err != nil {
		return nil, err
	}
	defer end()
	for _, to := range m.To {
		if t.done[to] {
			continue
		}
		failed := send(ctx, s, m, to)
		if f, never := failed.(*permanentError); never {
			refused = append(refused, f.Error())
		} else if failed != nil {
			err = failed
			continue
		}
		t.done[to] = true
		t.mu.Lock()
		t.last = time.Now()
		t.mu.Unlock()
	}
	return refused, err
}

// end records the outcome of an attempt: it deletes the message or schedules a retry.
func (t *Teller) end(s *state.State, id string, refused []string, failed error, now time.Time) ([]system.Event, error) {
	m, name, happened := &message{}, messageField+t.channel.name, []system.Event{}
	if !s.Other(name, m) || m.ID != id {
		return nil, nil // Another manager has already finished this message.
	}
	if refused != nil {
		happened = append(happened, system.Event{Type: events.MessageFailed, Text: fmt.Sprintf("cannot send alerts by %s to %d recipient(s): %.*s", t.channel.name, len(refused), maxProblemBytes,
			strings.Join(refused[:min(len(refused), maxListedRejections)], "; "))})
	}
	m.To = slices.DeleteFunc(m.To, func(to int) bool { return t.done[to] })
	problem := "timed out"
	if failed != nil {
		problem = fmt.Sprintf("%.*s", maxProblemBytes, events.Line(failed.Error()))
	}
	switch {
	case len(m.To) == 0:
		return happened, s.SetOther(name, nil)
	case now.Sub(m.Began) > dropAfter:
		happened = append(happened, system.Event{Type: events.MessageFailed, Text: fmt.Sprintf("dropped a message with %d alerts because it could not be sent by %s: %s", len(m.Lines), t.channel.name, problem)})
		return happened, s.SetOther(name, nil)
	}
	m.Sending, m.Next, m.Problem = time.Time{}, now.Add(min(firstPause<<min(m.Tries, 10), longestPause)).UTC(), problem
	m.Tries++
	return happened, s.SetOther(name, m)
}

// retryNow cancels the backoff of all undelivered messages.
func retryNow(s *state.State) error {
	for _, w := range []channel{byMail, byWebhook} {
		m := message{}
		if s.Other(messageField+w.name, &m) && !m.Next.IsZero() {
			m.Next = time.Time{}
			if err := s.SetOther(messageField+w.name, &m); err != nil {
				return err
			}
		}
	}
	return nil
}

// undelivered describes, for each failing channel, since when and why it fails.
func undelivered(s *state.State) (all []string) {
	for _, w := range []channel{byMail, byWebhook} {
		m := message{}
		if s.Other(messageField+w.name, &m) && m.Tries > 0 {
			all = append(all, fmt.Sprintf("Sending alerts by %s has been failing since %s UTC: %s.", w.name, m.Began.UTC().Format("15:04"), strings.TrimSuffix(m.Problem, ".")))
		}
	}
	return all
}
