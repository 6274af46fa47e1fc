package rdbfile

import (
	"sync"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/rdb"
)

// This file chooses the format of the RDB files and DUMP payloads that Redis or Valkey may have to
// read. The choice matters for hashes with expiring fields: Redis 7.4 and Valkey 9.0 encode them in
// incompatible ways, and Redis 7.0 does not support them.

// Form returns the RDB encoding that quorate-rdb-format selects for hashes with expiring fields.
// named is true if the operator explicitly chose a format that supports such fields.
func Form(s *config.Settings) (form rdb.Form, named bool) {
	switch s.RDBFormat {
	case "redis-7.0":
		return rdb.ForOldServer, false
	case "redis-7.4":
		return rdb.ForRedis, true
	case "valkey-9.0":
		return rdb.ForValkey, true
	}
	return rdb.ForValkey, false
}

// Kind returns the configured options for RDB files that other programs read.
func Kind(s *config.Settings, n *Notice) fsm.File {
	form, named := Form(s)
	file := fsm.File{Uncompressed: !s.RDBCompression, NoChecksum: !s.RDBChecksum, Form: form}
	if !named {
		file.Notice = func(key string) error {
			n.report(form, key)
			return nil
		}
	}
	return file
}

// Payload returns the options for DUMP. Its payloads always keep the expiry of hash fields, because
// the reply could not warn of the loss.
func Payload(s *config.Settings) rdb.Payload {
	p := rdb.Payload{Uncompressed: !s.RDBCompression}
	if form, named := Form(s); named {
		p.Form = form
	}
	return p
}

// Notice logs a rate-limited warning when a key makes an RDB file unreadable for Redis, or loses
// the expiry of its fields. Only Warn needs to be set. It is safe for concurrent use.
type Notice struct {
	Warn func(text string, pairs ...any)

	mu         sync.Mutex
	lastLogged time.Time
}

// noticeEvery is the minimum interval between warnings. Save points may write a file every minute.
const noticeEvery = time.Hour

func (n *Notice) report(form rdb.Form, key string) {
	n.mu.Lock()
	again := time.Since(n.lastLogged) < noticeEvery
	if !again {
		n.lastLogged = time.Now()
	}
	n.mu.Unlock()
	switch {
	case again:
	case form == rdb.ForOldServer:
		n.Warn("hash fields lose their expiry in RDB files because quorate-rdb-format is redis-7.0", "first-key", key)
	default:
		n.Warn("Redis cannot read the RDB files written from now on: they contain a hash with an expiring field, and "+
			"so use the format of Valkey 9.0. Set quorate-rdb-format redis-7.4 to write them for Redis", "first-key", key)
	}
}
