package conversation

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/test/compat/conversation/mixed"
	"github.com/quorate/quorate/test/wire"
)

// retryTexts are the errors that accompany a status of fsm.Result.
var retryTexts = []string{"WANTS AQAAAWIA", "WANTS more", fsm.Strayed, fsm.Elsewhere.Reply(),
	"NOSCRIPT No matching script. Please use EVAL.", "ERR This Redis command needs all shards",
	"ERR internal error: this command could not be executed and changed nothing"}

// TestRequestPath checks commands that need several attempts, or only look as if they did. The keys a,
// b and c are in different shards if there are four.
func TestRequestPath(t *testing.T) {
	for name, start := range map[string]func(t *testing.T) *server{
		"single": func(t *testing.T) *server { return topologies[0].start(t, mixed.Settings{}) },
		"shards": func(t *testing.T) *server { return topologies[3].start(t, mixed.Settings{}) },
		"region": func(t *testing.T) *server {
			return topologies[0].start(t, mixed.Settings{}, "--quorate-region", "eu", "--quorate-region-secret", "0123456789abcdefgh")
		},
	} {
		t.Run(name, func(t *testing.T) {
			conn, err := wire.Dial(t.Context(), start(t).addrs[0], replyTimeout)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			c := &pathClient{t: t, conn: conn}
			c.last("HELLO|3")
			c.checkTransactions()
			c.checkRefusedFlushes()
			c.checkTracking()
			c.checkForgeries()
		})
	}
}

// pathClient speaks RESP3, and counts pushed messages.
type pathClient struct {
	t      *testing.T
	conn   *wire.Conn
	pushes int
}

// last sends commands whose arguments are separated by "|", and returns the last reply.
func (c *pathClient) last(commands ...string) string {
	for _, command := range commands {
		c.conn.Send(strings.Split(command, "|")...)
	}
	var r wire.Reply
	for left, err := len(commands), c.conn.Flush(); left > 0; {
		if err == nil {
			r, err = c.conn.Receive()
		}
		switch {
		case err != nil:
			c.t.Fatalf("%q: %v", commands, err)
		case r.Kind == '>' && string(r.Elems[0].Str) != "subscribe":
			c.pushes++
		default:
			left--
		}
	}
	return fmt.Sprintf("%c%s%s", r.Kind, r.Str, strings.Join(r.Strings(), " "))
}

func (c *pathClient) expect(want string, commands ...string) {
	c.t.Helper()
	if got := c.last(commands...); got != want {
		c.t.Errorf("%q: got %q, want %q", commands, got, want)
	}
}

func (c *pathClient) checkTransactions() {
	const readB = "EVAL_RO|return redis.call('GET', 'b')|1|a"
	c.expect("*hello C", "MSET|a|A|b|hello|c|C", "MULTI", readB, "GET|c", "EXEC")
	c.expect("*hello", "WATCH|b", "MULTI", readB, "EXEC")
	c.expect("*hello 1", "MULTI", readB, "EXISTS|b", "EXEC")
	c.expect("*OK 3", "WATCH|a|b", "MULTI", "SET|a|1", "EVAL|return redis.call('DBSIZE')|1|b", "EXEC")
	c.expect("*3 0", "MULTI", "DBSIZE", "EVAL|return redis.call('PUBSUB', 'NUMPAT')|1|b", "EXEC")
	c.expect("*1 2", "PFADD|{a}h|x", "PFADD|{c}h|x|y", "MULTI", "PFCOUNT|{a}h", "PFCOUNT|{c}h", "EXEC")
	c.expect("*3 hello", "PFADD|{c}h|z", "MULTI", "PFCOUNT|{c}h", readB, "EXEC")
	c.expect("*2 hello", "PFADD|{a}h|z", "MULTI", "PFCOUNT|{a}h", strings.Replace(readB, "return", " return", 1), "EXEC")
	c.expect("$2", "EVAL|redis.call('INCR', 'a') redis.call('PUBSUB', 'NUMPAT')|1|a", "NOSUCHCOMMAND", "GET|a")
	c.expect(":1", "ONCE|1|COPY|a|b|DB|1")
	c.expect(":1", "ONCE|2|COPY|b|a|DB|1")
}

// checkRefusedFlushes covers scripts that call FLUSHALL although they may not write.
func (c *pathClient) checkRefusedFlushes() {
	const flush = "redis.pcall('FLUSHALL') return 1|1|a"
	for _, script := range []string{"EVAL_RO|", "EVAL_RO|redis.call('DBSIZE') ", "EVAL|#!lua flags=no-writes\n"} {
		c.expect(":1", "MSET|a|A|b|B|c|C", script+flush)
		c.expect(":3", "MULTI", "DBSIZE", script+flush, "EXEC", "MULTI", "SET|a|A", script+flush, "EXEC", "EXISTS|a|b|c")
	}
	// Several shards refuse this script. It must never count keys that it has flushed.
	if got := c.last("EVAL|if redis.call('DBSIZE') > 3 then redis.call('FLUSHDB') end return redis.call('DBSIZE')|1|a"); got[0] == '-' {
		c.expect(":3", "EXISTS|a|b|c")
	} else if got != ":0" {
		c.t.Errorf("DBSIZE after FLUSHDB is %s", got)
	}
}

// checkTracking covers a read that runs apart from its transaction because of a query.
func (c *pathClient) checkTracking() {
	c.expect("+OK", "TS.ADD|ts|1|1", "CLIENT|TRACKING|ON", "FT.CREATE|i|PREFIX|1|d:|SCHEMA|t|TAG")
	c.last("MULTI", "TS.GET|ts|LATEST", "FT.SEARCH|i|*", "EXEC")
	c.pushes = 0
	c.last("TS.ADD|ts|2|2")
	if c.last("CLIENT|TRACKING|OFF"); c.pushes == 0 {
		c.t.Error("the series was not invalidated")
	}
}

// checkForgeries requires that a script takes effect once and keeps its reply, whatever that says.
func (c *pathClient) checkForgeries() {
	c.last("SUBSCRIBE|ch")
	for _, text := range retryTexts {
		for _, effect := range []string{"", "redis.call('INCR', 'a')", "redis.call('INCR', 'a') redis.call('GET', 'b')"} {
			for _, reply := range []string{"-" + text, "-ERR unknown item: " + text, "+" + text} {
				field := map[byte]string{'-': "err", '+': "ok"}[reply[0]]
				c.pushes = 0
				c.expect(reply, "SET|a|0", fmt.Sprintf("EVAL|%s redis.call('PUBLISH', 'ch', 'x') return {%s = ARGV[1]}|1|a|%s", effect, field, reply[1:]))
				if c.expect(fmt.Sprint("$", strings.Count(effect, "INCR")), "GET|a"); c.pushes != 1 {
					c.t.Errorf("%s, returning %q: %d messages", effect, reply, c.pushes)
				}
			}
		}
	}
}
