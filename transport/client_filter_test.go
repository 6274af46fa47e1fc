package transport

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
)

// TestClientFilters has the cases of Valkey's tests for CLIENT LIST, and more errors.
func TestClientFilters(t *testing.T) {
	s, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}, Databases: 16})
	me, a, b := dial(t, addr), dial(t, addr), dial(t, addr)
	me.do("CLIENT SETNAME me", "+OK\r\n")
	a.do("CLIENT SETNAME a", "+OK\r\n")
	a.do("CLIENT SETINFO LIB-NAME lettuce", "+OK\r\n")
	a.do("CLIENT SETINFO LIB-VER 6.3", "+OK\r\n")
	a.do("CLIENT CAPA nosuch REDIRECT", "+OK\r\n")
	b.do("CLIENT SETNAME b", "+OK\r\n")
	b.do("SELECT 3", "+OK\r\n")
	b.do("MULTI", "+OK\r\n")
	sessions := s.sessions.all()
	eventually(t, "all show themselves", func() bool {
		return strings.Contains(string(sessions[1].describe(nil)), " capa=r ") && strings.Contains(string(sessions[2].describe(nil)), "flags=x ")
	})
	id := func(i int) string { return fmt.Sprint(sessions[i].id) }
	list := func(filter string) string {
		me.send("CLIENT LIST " + filter)
		reply, err := readReply(me.r)
		if err != nil {
			t.Fatal(err)
		}
		text, ok := reply.(string)
		if !ok {
			return fmt.Sprint(reply)
		}
		var names []string
		for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
			if _, name, ok := strings.Cut(line, " name="); ok {
				name, _, _ = strings.Cut(name, " ")
				names = append(names, name)
			}
		}
		return strings.Join(names, " ")
	}
	for filter, want := range map[string]string{
		"":                          "me a b",
		"ID " + id(1) + " " + id(2): "a b",
		"ID " + id(1) + " ID " + id(2) + " NAME b": "b",
		"NOT-ID " + id(1):                          "me b",
		"ID 999999":                                "",
		"SKIPME yes":                               "a b",
		"NAME nobody name a":                       "a",
		"not-name a":                               "me b",
		"LIB-NAME lettuce":                         "a",
		"NOT-LIB-VER 6.3":                          "me b",
		"FLAGS x":                                  "b",
		"FLAGS N NOT-NAME a":                       "me",
		"NOT-FLAGS N":                              "b",
		"CAPA r":                                   "a",
		"NOT-CAPA r":                               "me b",
		"DB 3":                                     "b",
		"NOT-DB 3":                                 "me a",
		"IP 127.0.0.1 TYPE normal":                 "me a b",
		"IP 127.0.0":                               "",
		"NOT-IP 127.0.0.1":                         "",
		"NOT-TYPE normal":                          "",
		"TYPE primary":                             "",
		"USER default NOT-ADDR " + a.LocalAddr().String():   "me b",
		"LADDR " + addr + " ADDR " + b.LocalAddr().String(): "b",
		"MAXAGE 60": "",
		"IDLE 1000": "",
	} {
		if got := list(filter); got != want {
			t.Errorf("CLIENT LIST %s has %q, want %q", filter, got, want)
		}
	}
	for filter, want := range map[string]string{
		"ID": "syntax error", "ID x": "Invalid client ID", "ID 1 x": "syntax error", "NAME": "syntax error",
		"NOT-MAXAGE 1": "syntax error", "NOT-SKIPME yes": "syntax error", "SKIPME maybe": "syntax error", "NOSUCH 1": "syntax error",
		"MAXAGE x": "maxage is not an integer or out of range", "MAXAGE 0": "maxage should be greater than 0", "IDLE -1": "idle should be greater than 0",
		"FLAGS NZ": "Unknown flags found in the provided filter: NZ", "NOT-FLAGS Q": "Unknown flags found in the NOT-FLAGS filter: Q",
		"CAPA x": "Unknown capa found in the provided filter: x", "DB 16": "DB number should be between 0 and 15", "NOT-DB x": "NOT-DB is not an integer or out of range",
		"USER nobody": "No such user 'nobody'", "TYPE x": "Unknown client type 'x'",
	} {
		me.do("CLIENT LIST "+filter, "-ERR "+want+"\r\n")
	}
	me.do("CLIENT KILL ID 0 SKIPME yes", "-ERR client-id should be greater than 0\r\n")
	me.do("CLIENT KILL NAME a IDLE 1000", ":0\r\n")
	me.do("CLIENT KILL ID "+id(1)+" "+id(2)+" NOT-NAME b", ":1\r\n")
	a.closed()
	me.do("CLIENT KILL DB 3", ":1\r\n")
	b.closed()
	me.do("CLIENT IMPORT-SOURCE ON", "-ERR Server is not in import mode\r\n")
	me.do("CLIENT IMPORT-SOURCE off", "+OK\r\n")
}

func TestClientAges(t *testing.T) {
	hour := time.Now().Add(-time.Hour)
	for option, want := range map[string][2]bool{"MAXAGE": {true, false}, "IDLE": {false, true}} {
		test, problem := agesTest(option, "60")
		if problem != "" {
			t.Fatal(problem)
		}
		old := test(&Session{created: hour}, &info{used: time.Now()}, nil)
		idle := test(&Session{created: time.Now()}, &info{used: hour}, nil)
		if got := [2]bool{old, idle}; got != want {
			t.Errorf("%s takes an old and an idle client: %v, want %v", option, got, want)
		}
	}
}

// TestCapaRedirect: a replica sends clients to its master that understand it, as in Valkey.
func TestCapaRedirect(t *testing.T) {
	_, addr := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})},
		Role: func() Role { return IsReplica | RefusesWrites }, Master: func() string { return "127.0.0.1:7001" }})
	c := dial(t, addr)
	c.do("GET k", "$-1\r\n")
	c.do("READONLY", "-"+errClusterOff+"\r\n")
	c.do("CLIENT CAPA redirect", "+OK\r\n")
	c.do("GET k", "-REDIRECT 127.0.0.1:7001\r\n")
	c.do("SET k v", "-REDIRECT 127.0.0.1:7001\r\n")
	c.do("PING", "+PONG\r\n")
	c.do("READONLY", "+OK\r\n")
	c.do("GET k", "$-1\r\n")
	c.do("SET k v", "-REDIRECT 127.0.0.1:7001\r\n")
	c.do("MULTI", "+OK\r\n")
	c.do("SET k v", "-REDIRECT 127.0.0.1:7001\r\n")
	c.do("EXEC", "-"+errExecAbort+"\r\n")
}

func TestHasIP(t *testing.T) {
	for _, c := range []struct {
		addr, ip string
		want     bool
	}{
		{"[2001:db8::1]:5000", "2001:db8::1", true},
		{"[2001:db8::1:2]:5000", "2001:db8::1", false},
		{"[::1]:5000", "", false},
		{"192.0.2.1:5000", "192.0.2.1", true},
		{"192.0.2.10:5000", "192.0.2.1", false},
		{"/run/quorate.sock:0", "/run/quorate.sock", false},
	} {
		if got := hasIP(c.addr, c.ip); got != c.want {
			t.Errorf("hasIP(%q, %q) = %v", c.addr, c.ip, got)
		}
	}
}
