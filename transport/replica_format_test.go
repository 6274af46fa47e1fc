package transport

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/rdb"
)

// TestReplicaForms: a replica gets fields that expire in the form that it knows, by what it has said of itself. One that knows none gets an
// error after which redis-server keeps its data and waits before it asks again, and its link ends when there is such a field.
func TestReplicaForms(t *testing.T) {
	s, source, addr := feedServer(t)
	form, named := rdb.ForValkey, false
	s.opts.FileForm = func() (rdb.Form, bool) { return form, named }
	source.mu.Lock()
	source.timed = "h"
	source.mu.Unlock()
	for _, c := range []struct {
		says  string
		named bool // a form for Redis is configured
		gets  rdb.Form
		old   bool
	}{
		{"capa eof capa psync2 version 9.1.2", false, rdb.ForValkey, false},
		{"version 10.0.0", true, rdb.ForValkey, false},
		{"capa eof capa psync2 capa rdb-channel-repl", false, rdb.ForRedis, false},
		{"version 8.1.0", true, 0, true},
		{"capa eof capa psync2", false, 0, true},
		{"capa eof capa psync2", true, rdb.ForRedis, false},
	} {
		if form, named = rdb.ForValkey, c.named; named {
			form = rdb.ForRedis
		}
		conn := dial(t, addr)
		conn.do("replconf "+c.says, "+OK\r\n")
		if c.old {
			conn.send("psync ? -1")
			conn.want("-NOMASTERLINK key \"h\" has an expiring field")
			conn.Close()
			continue
		}
		conn.do("sync", "$8\r\nthe-file")
		source.mu.Lock()
		if source.content.Form != c.gets {
			t.Errorf("%s: form %d, want %d", c.says, source.content.Form, c.gets)
		}
		source.mu.Unlock()
		s.Effects(source.router.groups[0], fsm.Effects{Commands: []byte("timed"), Required: []fsm.Requirement{{FieldExpiry: true, Key: "h"}}})
		conn.want("timed")
		conn.Close()
	}
	// A file alone is as configured, whoever asks.
	named = false
	conn := dial(t, addr)
	conn.do("replconf rdb-only 1", "+OK\r\n")
	conn.do("sync", "$8\r\nthe-file")

	source.mu.Lock()
	source.timed = ""
	source.mu.Unlock()
	old := dial(t, addr)
	old.do("sync", "$8\r\nthe-file")
	s.Effects(source.router.groups[0], effect("x"))
	old.want("x")
	s.Effects(source.router.groups[0], fsm.Effects{Commands: []byte("timed"), Required: []fsm.Requirement{{FieldExpiry: true, Key: "h"}}})
	old.closed()
}

// TestMention: the log says once a minute why a replica gets no file, however often it asks.
func TestMention(t *testing.T) {
	f := &feeds{}
	why := unreadableError{Key: "h"}
	if !f.mention("10.0.0.1", why) || f.mention("10.0.0.1", why) || !f.mention("10.0.0.2", why) {
		t.Error("it is said again, or not at all")
	}
	if !strings.Contains(why.Error(), `"h"`) {
		t.Error(why)
	}
}
