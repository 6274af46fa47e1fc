package mixed

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// timers checks keys and leases that end with time, in database 0. It is safe for concurrent use.
type timers struct {
	features Features
	report   func(*Finding)

	mu        sync.Mutex
	serial    int
	created   []string // The keys whose SET was acknowledged.
	gone      map[string]bool
	deadlines map[string]time.Time // By when each has certainly expired.
	token     int                  // The highest that was granted.
}

// expire creates keys with a short life through one node, and reads those of all clients, until ctx
// ends. A key must be missing after its deadline, and once a client has found it missing.
func (t *timers) expire(ctx context.Context, s *Server, node int, pause time.Duration) {
	s.client(ctx, node, pause, func(c *wire.Conn) []wire.Reply {
		t.mu.Lock()
		t.serial++
		key, old := fmt.Sprint(tags[t.serial%len(tags)], "brief", t.serial), "nothing"
		if n := len(t.created); n > 0 {
			old = t.created[n-1-rand.N(min(n, 4))]
		}
		wasGone := t.gone[old] || time.Now().After(t.deadlines[old])
		t.mu.Unlock()
		life := strconv.FormatInt(1+rand.N(2*pause).Milliseconds(), 10)
		commands := [][]string{{"GET", old}, {"SET", key, "x", "PX", life}}
		if isField(old) {
			commands[0] = []string{"HGET", old[:3] + "fields", old}
		}
		if isField(key) {
			commands[1] = []string{"HSETEX", key[:3] + "fields", "PX", life, "FIELDS", "1", key, "x"}
		}
		replies, err := exchange(c, commands)
		if s.failed(commands[1][0], replies, err, t.report); err != nil {
			return nil
		}
		if wasGone && !replies[0].Null && !replies[0].IsError() {
			t.report(&Finding{Kind: "an expired key is visible", Subject: old})
		}
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.gone[old] = wasGone || replies[0].Null; !replies[1].IsError() {
			t.created, t.deadlines[key] = append(t.created, key), time.Now().Add(2*pause+5*time.Millisecond)
		}
		return replies
	})
}

// isField reports whether expire stores a name in the hash for its tag, instead of as a key.
func isField(name string) bool { return name[len(name)-1] < '3' }

const lockKey = "{b}lock"

// hold competes for a lease through one node until ctx ends. Tokens must rise, and a fenced write
// must never follow one with a higher token.
func (t *timers) hold(ctx context.Context, s *Server, node int, pause time.Duration) {
	token, elsewhere := "", t.features.together(lockKey, "{c}fenced")[1]
	s.client(ctx, node, pause, func(c *wire.Conn) []wire.Reply {
		command := []string{"LEASE", "ACQUIRE", lockKey, "holder", "1000", "WAIT", "100"}[:5+2*rand.N(2)]
		if token != "" {
			command = strings.Fields(strings.ReplaceAll([]string{
				"FENCE K T SET {b}fenced T GET", "FENCE K T SET " + elsewhere + " T GET", "FENCE K T ATTACH SET {b}attached T GET",
				"LEASE RENEW K T", "LEASE RELEASE K T", "LEASE INFO K",
			}[rand.N(6)], " K", " "+lockKey))
			for i, word := range command {
				if word == "T" {
					command[i] = token
				}
			}
		}
		t.mu.Lock()
		earlier := t.token
		t.mu.Unlock()
		replies, err := exchange(c, [][]string{command})
		if err != nil {
			return nil
		}
		switch r := replies[0]; {
		case r.IsError() && errorCode(r) == "LEASELOST":
			token = ""
		case r.IsError() && !s.excuses(r):
			t.report(&Finding{Kind: "unexpected error", Subject: strings.Join(command, " "), Detail: string(r.Str), Context: s.topology()})
		case r.IsError() || r.Null:
		case token == "":
			if token = string(r.Str); number(r) <= earlier {
				t.report(&Finding{Kind: "a token does not rise", Detail: fmt.Sprintf("%s after %d", token, earlier)})
			}
			t.mu.Lock()
			t.token = max(t.token, number(r))
			t.mu.Unlock()
		case command[0] == "FENCE" && number(r) > number(wire.Reply{Str: []byte(token)}):
			t.report(&Finding{Kind: "a fenced write follows its successor", Detail: fmt.Sprintf("%s after %s", token, r.Str)})
		}
		return replies
	})
}
