package rdbfile

import (
	"sync"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/rdb"
)

// Form returns how files have hashes whose fields expire, as quorate-rdb-format says. named: the operator has named a server that knows such
// fields.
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

// Kind returns what RDB files for others are like, as configured.
func Kind(s *config.Settings, n *Notice) fsm.File {
	form, named := Form(s)
	file := fsm.File{Uncompressed: !s.RDBCompression, NoChecksum: !s.RDBChecksum, Form: form}
	if !named {
		file.Notice = func(key string) error {
			n.say(form, key)
			return nil
		}
	}
	return file
}

// Payload returns what DUMP replies. There is no place to say that fields lose their expiry, so they never do.
func Payload(s *config.Settings) rdb.Payload {
	p := rdb.Payload{Uncompressed: !s.RDBCompression}
	if form, named := Form(s); named {
		p.Form = form
	}
	return p
}

// Notice says in the log which key keeps redis-server 7.0 from reading a file, or from reading all of it. The zero value with a Warn is ready.
// Safe for concurrent use.
type Notice struct {
	Warn func(text string, pairs ...any)

	mu   sync.Mutex
	said time.Time
}

// noticeEvery is the pause between two notices: save points may write a file each minute.
const noticeEvery = time.Hour

func (n *Notice) say(form rdb.Form, key string) {
	n.mu.Lock()
	again := time.Since(n.said) < noticeEvery
	if !again {
		n.said = time.Now()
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
