package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"sync"
	"time"
)

// A journal keeps results in a file, so that an interrupted measurement can continue. A result
// applies only to the version of the test that produced it. After an edit to one package's tests,
// only those therefore run again. A journal is safe for concurrent use.
type journal struct {
	mu      sync.Mutex
	file    *os.File
	entries map[subject]entry
}

// A subject is a test with one mutation. Mutation is "" for the control run.
type subject struct{ Test, Version, Mutation string }

// A verdict is what a test has shown about a mutation.
type verdict string

const (
	passed      verdict = "passed"
	caught      verdict = "caught"
	unconfirmed verdict = "unconfirmed" // The test has failed, but perhaps for another reason.
	skipped     verdict = "skipped"     // The test has skipped itself in the control run.
)

// An entry is one line of the journal.
type entry struct {
	subject
	Verdict  verdict
	TimedOut bool          `json:",omitempty"` // Whether the failure was a timeout.
	Took     time.Duration `json:",omitempty"` // The duration of a control run.
	Reached  []string      `json:",omitempty"` // The mutations that a control run has reached.
}

// openJournal reads the journal at path, or creates it.
func openJournal(path string) (*journal, error) {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	j := &journal{entries: map[subject]entry{}}
	for line := range bytes.Lines(text) {
		var e entry
		if json.Unmarshal(line, &e) == nil { // An interruption may have cut a line short.
			j.entries[e.subject] = e
		}
	}
	j.file, err = os.OpenFile(path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	return j, err
}

// get returns the entry of a test with a mutation. Its Verdict is "" if there is none.
func (j *journal) get(t *test, id string) entry {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.entries[subject{t.String(), t.version, id}]
}

// put records the result of a test with a mutation.
func (j *journal) put(t *test, id string, e entry) error {
	e.subject = subject{t.String(), t.version, id}
	line, err := json.Marshal(e)
	if err != nil {
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.entries[e.subject] = e
	// The line break comes first, so that it also ends a line that was cut short.
	_, err = j.file.Write(append([]byte{'\n'}, line...))
	return err
}

// forget removes the results of a mutation.
func (j *journal) forget(tests []*test, id string) error {
	for _, t := range tests {
		if j.get(t, id).Verdict != "" {
			if err := j.put(t, id, entry{}); err != nil {
				return err
			}
		}
	}
	return nil
}
