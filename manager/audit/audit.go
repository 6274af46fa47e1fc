// Package audit writes the audit log of changes and denied requests. Each machine has a [Log] of
// JSON lines, for use by other systems.
//
// A [Request] travels in the context and collects the changes that it causes, which also appear in
// the cluster's event log. The package never sees the body of a request, because it may contain
// passwords.
package audit

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"sync"
	"time"
)

// Request is the audit record of one API request.
type Request struct {
	Time    time.Time `json:"time"`
	Who     string    `json:"who"`  // as in the event log; "": unauthenticated
	From    string    `json:"from"` // the client's address; "": this machine
	Method  string    `json:"method"`
	Path    string    `json:"path"`
	Status  int       `json:"status"`          // the HTTP status of the response
	Code    string    `json:"error,omitempty"` // the error code, if the request was refused
	Reason  string    `json:"reason,omitempty"`
	Changes []Change  `json:"changes,omitempty"`

	mu sync.Mutex
}

// Change is an event that a request caused.
type Change struct {
	Type     string `json:"type"`
	Database int    `json:"bdb_uid,omitempty"`
	Machine  int    `json:"node_uid,omitempty"`
	Text     string `json:"description,omitempty"` // the new and the previous values
	// The remaining fields describe a command that was sent to a database (package data).
	User    string   `json:"database_user,omitempty"`
	Number  int      `json:"db,omitempty"` // the logical database
	Command string   `json:"command,omitempty"`
	Keys    []string `json:"keys,omitempty"`
	Outcome string   `json:"outcome,omitempty"`
}

type key struct{}

// With returns a context that attributes changes to r.
func With(ctx context.Context, r *Request) context.Context { return context.WithValue(ctx, key{}, r) }

// Of returns the request of a context. If there is none, it returns a record that is never logged.
func Of(ctx context.Context) *Request {
	if r, ok := ctx.Value(key{}).(*Request); ok {
		return r
	}
	return &Request{}
}

// Add records a change that the request made.
func (r *Request) Add(c Change) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Changes = append(r.Changes, c)
}

// line encodes the request as a line of JSON.
func (r *Request) line() ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	b, err := json.Marshal(r)
	return append(b, '\n'), err
}

// Log is an audit log file. When it is full, it is renamed with the suffix .1 and a new file
// begins, so at most two files exist.
type Log struct {
	path  string
	limit int64

	mu   sync.Mutex
	file *os.File
	size int64
}

// Limit is the maximum size of each of the two files in bytes.
const Limit = 32 << 20

// Open returns the log at path. The file is opened or created by the first write.
func Open(path string, limit int64) *Log { return &Log{path: path, limit: limit} }

// Write appends a request to the file, without buffering and without fsync.
func (l *Log) Write(r *Request) error {
	line, err := r.line()
	if err != nil {
		return err
	}
	return l.add(line)
}

// Note appends any other record as JSON.
func (l *Log) Note(v any) error {
	line, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return l.add(append(line, '\n'))
}

func (l *Log) add(line []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.openLocked(); err != nil {
		return err
	}
	if l.size > 0 && l.size+int64(len(line)) > l.limit {
		if err := errors.Join(l.closeLocked(), os.Rename(l.path, l.path+".1")); err != nil {
			return err
		}
		if err := l.openLocked(); err != nil {
			return err
		}
	}
	n, err := l.file.Write(line)
	l.size += int64(n)
	return err
}

// openLocked opens the file, or reopens it if it has been moved, for example by logrotate.
func (l *Log) openLocked() error {
	if l.file != nil {
		named, err := os.Stat(l.path)
		if own, failed := l.file.Stat(); err == nil && failed == nil && os.SameFile(named, own) {
			return nil
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		_ = l.closeLocked() // the old file is no longer needed
	}
	f, err := os.OpenFile(l.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	at, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	l.file, l.size = f, at.Size()
	return nil
}

func (l *Log) closeLocked() error {
	f := l.file
	l.file = nil
	return f.Close()
}

// Close closes the file.
func (l *Log) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.file == nil {
		return nil
	}
	return l.closeLocked()
}
