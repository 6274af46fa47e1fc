package transport

import (
	"bytes"
	"fmt"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/rdb"
)

// Redis and Valkey don't read each other's hashes whose fields expire, and older servers know no such thing. So a replica gets what it can
// read, as far as it says who it is: Valkey does from 8.0 on (REPLCONF version), and Redis from 8.0 on has a capability that nobody else has.
// Redis 7.4 presents itself as 7.0 does. Who can't take what there is gets an error instead of a file: redis-server would drop its data for one,
// fail, and ask again for ever.

// reader is what a session has said of the server that it is.
type reader struct {
	valkey int  // the major version of Valkey; 0: it hasn't said one
	redis8 bool // Redis 8.0 or later
}

// capaRedis8 is a capability that replicas have from Redis 8.0 on.
const capaRedis8 = "rdb-channel-repl"

// valkeyRelease returns the major version of a REPLCONF version, 0 for none.
func valkeyRelease(version []byte) int {
	major, _, _ := bytes.Cut(version, []byte("."))
	n, err := strconv.ParseUint(string(major), 10, 16)
	if err != nil {
		return 0
	}
	return int(n)
}

// timedValkey is the first version of Valkey that knows fields of hashes that expire.
const timedValkey = 9

// form returns the form of hashes whose fields expire that the reader knows. known is false if it knows none, or nobody knows.
func (r reader) form(configured func() (rdb.Form, bool)) (form rdb.Form, known bool) {
	switch {
	case r.valkey >= timedValkey:
		return rdb.ForValkey, true
	case r.redis8:
		return rdb.ForRedis, true
	case r.valkey > 0:
		return rdb.ForOldServer, false
	case configured == nil:
		return rdb.ForValkey, true
	}
	return configured()
}

// unreadableError is why a replica gets no file.
type unreadableError struct{ key string }

// Error implements error.
func (e unreadableError) Error() string {
	return fmt.Sprintf("key %.200q has an expiring field, which servers before Redis 7.4 and Valkey "+
		"9.0 do not support. For Redis 7.4, set quorate-rdb-format redis-7.4", e.key)
}

// rdbContent returns what the session is to get.
func (s *Session) rdbContent() fsm.File {
	c := s.rdb.content
	form, known := s.rdb.reader.form(s.srv.opts.FileForm)
	c.Form = form
	switch {
	case known:
		c.Notice = func(string) error { return nil }
	case !s.rdb.alone:
		c.Notice = func(key string) error { return unreadableError{key} }
	}
	s.feed.old = !known
	return c
}

// mentionEvery is the pause between two lines in the log that say the same of a replica: it may ask each second.
const mentionEvery = time.Minute

// mention reports whether the log is to say why a replica from an address gets no file.
func (f *feeds) mention(host string, why error) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	what := host + " " + why.Error()
	if what == f.refused && time.Since(f.refusedAt) < mentionEvery {
		return false
	}
	f.refused, f.refusedAt = what, time.Now()
	return true
}
