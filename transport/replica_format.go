package transport

import (
	"bytes"
	"slices"
	"strconv"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/rdb"
)

// A Redis or Valkey server can replicate from Quorate, beginning with an RDB file whose format is
// chosen here. Redis and Valkey use incompatible RDB formats for hashes with expiring fields, and
// older servers support neither. A replica gets the format that it can read, if it identifies
// itself. Valkey 8.0 and later send REPLCONF version, and Redis 8.0 and later announce a unique
// capability. Redis 7.4 looks like 7.0. replica_guard.go handles replicas that cannot read the
// data.

// reader is what a replica has revealed about its software.
type reader struct {
	valkey int  // major version of Valkey, or 0 if it sent none
	redis8 bool // Redis 8.0 or later

	quorate      bool // It has announced capaQuorate.
	maybeQuorate bool // It has announced sharedVersion.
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

// timedValkey is the first major version of Valkey that supports expiring hash fields.
const timedValkey = 9

// form returns the replica's format for expiring hash fields. known is false if it supports none,
// or if its format is unknown.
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

// rdbContent returns the content and format of the session's RDB file, and records what the replica
// understands. psync says whether it has sent PSYNC instead of SYNC.
func (s *Session) rdbContent(psync bool) fsm.File {
	c, who := s.rdb.content, s.rdb.reader
	form, known := who.form(s.srv.opts.FileForm)
	c.Form = form
	// Source replaces Form with the configured one unless Notice is set. Allow that only for a
	// client of unknown format that wants just the file (alone), such as redis-cli --rdb.
	if known || !s.rdb.alone {
		c.Notice = func(string) error { return nil }
	}
	if s.rdb.alone {
		return c
	}
	// Servers announce a port and try PSYNC. A client that does neither, such as redis-cli
	// --replica, has no data to lose.
	tool := !psync && s.feed.port == 0
	s.feed.can = abilities{
		fieldExpiry: known, allTypes: who.quorate || tool, maybeQuorate: who.maybeQuorate,
	}
	if modules := s.srv.opts.ReplicaModules; modules != nil {
		s.feed.can.modules = modules()
	}
	if who.valkey > 0 { // Valkey's module "bf" has another encoding than Redis's.
		s.feed.can.modules = slices.DeleteFunc(slices.Clone(s.feed.can.modules), func(name string) bool {
			return name == "bf"
		})
	}
	c.Admit = func(r fsm.Requirement) error { return s.srv.feeds.admitFile(s.feed, r) }
	return c
}

// mentionEvery is the interval between identical log lines about a replica, which may retry every
// second.
const mentionEvery = time.Minute

// mention reports whether to log why the replica at host gets no file.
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
