package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/archive/keep"
	"github.com/quorate/quorate/node/datadir"
)

// The log archive (quorate-archive) is a continuous backup for point-in-time restores. A single
// server forgets CONFIG SET at a restart, as Redis does, which could end the archive unnoticed. It
// records the archive's location in the data directory so that it can report the loss. It does not
// resume from that record: a copy of the directory on another machine would then write into the
// original's archive.

const archiveRecordName = "archive-location.json"

// archiveRecord is the content of that file.
type archiveRecord struct {
	Location  string `json:"location"` // without secrets
	Encrypted bool   `json:"encrypted"`
}

// archiveMemory reports a log archive that should be written and is not. Safe for concurrent use.
type archiveMemory struct {
	log hclog.Logger

	mu       sync.Mutex
	path     string
	previous archiveRecord // of the last run, until this run has an archive
	after    time.Time     // from when a missing archive is reported
	failure  error         // why the configured archive could not be opened
}

// load reads the record of the last run. A member of a cluster learns its settings from the others,
// so it gets more time before it warns.
func (m *archiveMemory) load(dir string, clustered bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.path = filepath.Join(dir, archiveRecordName)
	text, err := os.ReadFile(m.path)
	if err != nil || json.Unmarshal(text, &m.previous) != nil {
		return
	}
	grace := 100 * time.Millisecond
	if clustered {
		grace = 30 * time.Second
	}
	m.after = time.Now().Add(grace)
	time.AfterFunc(grace, func() {
		if problem := m.problem(); problem != "" {
			m.log.Warn("new writes are not archived", "reason", problem)
		}
	})
}

// note records the archive that is now in use, nil for none, or why it could not be opened.
func (m *archiveMemory) note(t *keep.Target, failure error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.failure = failure; failure != nil || t == nil && m.previous.Location != "" {
		return
	}
	var err error
	if t == nil {
		if err = os.Remove(m.path); errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	} else {
		now := archiveRecord{t.Shown, len(t.Recipients) > 0}
		if m.previous.Encrypted && !now.Encrypted {
			m.log.Warn("the log archive was encrypted before the restart and no longer is: set quorate-archive-recipient in the configuration file")
		}
		text, _ := json.Marshal(now) // a string and a flag
		err = datadir.WriteFile(m.path, text)
	}
	if m.previous = (archiveRecord{}); err != nil {
		m.log.Warn("the location of the log archive was not recorded in the data directory", "error", err)
	}
}

// problem explains why there is no archive although there should be one, or returns "".
func (m *archiveMemory) problem() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case m.failure != nil:
		return m.failure.Error()
	case m.previous.Location == "" || time.Now().Before(m.after):
		return ""
	}
	directives := "quorate-archive"
	if m.previous.Encrypted {
		directives = "quorate-archive-recipient (it was encrypted) and then quorate-archive"
	}
	return fmt.Sprintf("the log archive at %s ended with the restart: set %s again and run CONFIG REWRITE; if this is intended, delete %s and restart",
		m.previous.Location, directives, m.path)
}
