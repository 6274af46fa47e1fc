// Package report carries the result of a backup, restore or verification from the tool to the
// manager that has started it.
//
// The manager names a file in an environment variable, and the tool writes JSON to it when it ends,
// also after a failure, and before a restore changes data. An option would make a tool of an
// earlier release fail, and JSON on the standard output would break a manager of an earlier release.
package report

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// The environment variables that the manager sets for a tool.
const (
	FileVariable   = "QUORATE_JOB_RESULT" // The path of the file for the Result.
	ExportVariable = "QUORATE_JOB_EXPORT" // If it is not empty, the backup is meant for Redis.
)

// maxWarnings bounds a Result, which the manager keeps in the cluster's state.
const maxWarnings = 64

// A Result is the outcome of one run of a tool.
type Result struct {
	Reason   string   `json:"reason,omitempty"` // The failure code, such as file-corrupted.
	Warnings []string `json:"warnings,omitempty"`
	Backup   *Backup  `json:"backup,omitempty"`
	Restore  *Restore `json:"restore,omitempty"`
	// Unfinished describes the server's data after a restore that may have changed it, and ended early.
	Unfinished string `json:"unfinished,omitempty"`
	// AsOf is the restore point of a restore from a log archive.
	AsOf time.Time `json:"as_of,omitzero"`
}

// Backup describes a backup that was written.
type Backup struct {
	Location string `json:"location"` // Without credentials.
	Keys     int64  `json:"keys"`
	Expires  int64  `json:"expires"`
	Bytes    int64  `json:"bytes"`
}

// Restore has the counts of a restore that has run to its end.
type Restore struct {
	Keys     int64 `json:"keys"`     // In the source.
	Restored int64 `json:"restored"` // Written, and present afterwards.
	Expired  int64 `json:"expired"`
	Missing  int64 `json:"missing"` // Evicted, or deleted by clients.
	Skipped  int64 `json:"skipped"` // Unsupported.
	Atomic   bool  `json:"atomic"`
}

// Warn adds a warning, unless the result already has it.
func (r *Result) Warn(text string) {
	switch {
	case len(r.Warnings) > maxWarnings || slices.Contains(r.Warnings, text):
	case len(r.Warnings) == maxWarnings:
		r.Warnings = append(r.Warnings, "there are more warnings: see the log of the action")
	default:
		r.Warnings = append(r.Warnings, text)
	}
}

// Warning returns the text of a message that starts with "warning: ", in any case.
func Warning(message string) (text string, ok bool) {
	label, text, _ := strings.Cut(message, ": ")
	return strings.TrimSpace(text), strings.EqualFold(label, "warning")
}

// Save writes the result to the file that the manager has named, if any. It only prints a failure,
// because the work is done and Load can do without the file.
func (r *Result) Save(progress io.Writer) {
	path := os.Getenv(FileVariable)
	if path == "" {
		return
	}
	text, err := json.Marshal(r)
	if err == nil {
		err = os.WriteFile(path, text, 0o600)
	}
	if err != nil {
		fmt.Fprintf(progress, "warning: cannot save the result for the manager: %v\n", err)
	}
}

// Load returns the result that a tool has saved. If there is none, the tool was killed or is of an
// earlier release, and Load uses its standard output and its log instead.
func Load(path, output, log string) *Result {
	r := &Result{}
	if text, err := os.ReadFile(path); err != nil || json.Unmarshal(text, r) != nil {
		return fromText(output, log)
	}
	return r
}

// Record returns a writer that passes messages on to progress, and adds the warnings among them to
// the result. Each Write must be one message. If no manager wants the result, Record returns
// progress itself, which may be a terminal.
func (r *Result) Record(progress io.Writer) io.Writer {
	if os.Getenv(FileVariable) == "" {
		return progress
	}
	return &recorder{result: r, w: progress}
}

type recorder struct {
	mu     sync.Mutex
	result *Result
	w      io.Writer
}

// Write implements io.Writer.
func (r *recorder) Write(message []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if text, ok := Warning(string(message)); ok {
		if r.result.Warn(text); r.result.Unfinished != "" {
			r.result.Save(r.w) // Load no longer falls back to the log.
		}
	}
	return r.w.Write(message)
}
