package transport

import (
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/test/poll"
)

func requiring(module string) fsm.Effects {
	return fsm.Effects{
		Commands: []byte("write"), Required: []fsm.Requirement{{Module: module, Key: "k"}},
	}
}

func TestGuardOfEffects(t *testing.T) {
	s, source, addr := feedServer(t)
	s.opts.ReplicaModules = func() []string { return []string{"declared"} }
	for _, c := range []struct {
		replconf, module string
		gets             bool
	}{
		{"listening-port 1", "", false},
		{"listening-port 1", "other", false},
		{"listening-port 1", "declared", true},
		{"listening-port 1 capa rdb-channel-repl", "", false},
		{"listening-port 1 version 9.0.0", "", false},
		{"listening-port 1 version 9.0.0 capa quorate", "", true},
		{"capa eof", "", true},
	} {
		conn := dial(t, addr)
		conn.do("replconf "+c.replconf, "+OK\r\n")
		conn.do("sync", "$8\r\nthe-file")
		if s.Effects(source.router.groups[0], requiring(c.module)); c.gets {
			conn.want("write")
		} else {
			conn.closed()
		}
		conn.Close()
	}
}

func TestGuardWhileFileIsWritten(t *testing.T) {
	s, source, addr := feedServer(t)
	source.serve("the-file", func() { s.Effects(source.router.groups[0], requiring("")) })
	for version, reply := range map[string]string{
		"9.1.0":       `-NOMASTERLINK key "k"`,
		sharedVersion: quorateOnlyLine + "$8\r\nthe-file" + strings.Repeat("write", 2),
	} {
		conn := dial(t, addr)
		conn.do("replconf listening-port 1 version "+version, "+OK\r\n")
		conn.send("sync")
		conn.want(reply)
		conn.Close()
	}
}

func TestGuardRecognizesReleasedFollower(t *testing.T) {
	s, source, addr := feedServer(t)
	s.Effects(source.router.groups[0], effect("raises the offset"))
	conn := dial(t, addr)
	conn.do("replconf listening-port 1 version "+sharedVersion, "+OK\r\n")
	conn.do("sync", "$8\r\nthe-file")
	conn.send("replconf ack 0")
	conn.send("replconf ack 1000")
	poll.True(t, time.Minute, "both acknowledgments arrive", func() bool {
		return s.Replication().Replicas[0].Offset == 1000
	})
	s.Effects(source.router.groups[0], requiring(""))
	conn.want("write")
}
