package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/test/wire"
)

// transferScript moves money if there is enough.
const transferScript = `local have = tonumber(redis.call('GET', KEYS[1]))
if have < tonumber(ARGV[1]) then return 0 end
redis.call('DECRBY', KEYS[1], ARGV[1])
redis.call('INCRBY', KEYS[2], ARGV[1])
return 1`

// lockScript takes a lock for a while, and numbers its holders.
const lockScript = `if redis.call('SET', KEYS[1], 'held', 'NX', 'PX', ARGV[1]) then return redis.call('INCR', KEYS[2]) end
return 0`

// popSeconds is how long a blocking pop waits for an element.
const popSeconds = "0.2"

// commands turns the steps of an operation into what is sent.
var commands = map[string]func(key, value string) []string{
	"set":     func(k, v string) []string { return []string{"SET", k, v} },
	"get":     func(k, _ string) []string { return []string{"GET", k} },
	"swap":    func(k, v string) []string { return []string{"SET", k, v, "GET"} },
	"persist": func(k, _ string) []string { return []string{"PERSIST", k} },
	"append":  func(k, v string) []string { return []string{"RPUSH", k, v} },
	"list":    func(k, _ string) []string { return []string{"LRANGE", k, "0", "-1"} },
	"length":  func(k, _ string) []string { return []string{"LLEN", k} },
	"last":    func(k, _ string) []string { return []string{"LINDEX", k, "-1"} },
	"add":     func(k, v string) []string { return []string{"SADD", k, v} },
	"drop":    func(k, _ string) []string { return []string{"SPOP", k} },
	"members": func(k, _ string) []string { return []string{"SMEMBERS", k} },
	"incr":    func(k, v string) []string { return []string{"INCRBY", k, v} },
	// The key of a pop may be several, with spaces between.
	"pop":  func(k, _ string) []string { return append(append([]string{"BLPOP"}, strings.Fields(k)...), popSeconds) },
	"take": func(k, _ string) []string { return []string{"LPOP", k} },
	"lock": func(k, v string) []string { return []string{"EVAL", lockScript, "2", k, k + ":token", v} },
	"turn": func(k, v string) []string { return []string{"EVAL", turnScript, "1", k, v} },
	"look": func(k, _ string) []string { return []string{"EVAL_RO", lookScript, "1", k} },
	"expiring": func(k, v string) []string {
		return []string{"SET", k, v, "PX", strconv.FormatInt(lifetime(v).Milliseconds(), 10)}
	},
	// The key of a transfer is both accounts, with a space between.
	"transfer": func(k, v string) []string {
		from, to, _ := strings.Cut(k, " ")
		return []string{"EVAL", transferScript, "2", from, to, v}
	},
}

// notExecuted are the error codes of which docs/clients.md says that the command had no effect.
var notExecuted = []string{"MOVED", "TRYAGAIN", "CLUSTERDOWN", "LOADING", "MISCONF", "OOM", "EXECABORT", "UNBLOCKED", "NOREPLICAS", "MASTERDOWN", "READONLY", "LEASELOST"}

// Client is one connection at a time to any of the nodes. It follows redirects and repeats nothing. Not safe
// for concurrent use.
type Client struct {
	id      int
	addrs   []string
	member  []atomic.Bool // see Nodes
	timeout time.Duration
	stale   bool // reads replicas, which in cluster mode may be behind
	spreads bool // gives each key a slot of its own
	asks    bool // asks a node which one is the primary, as clients of Sentinel do, and connects to that one
	region  int
	counts  func() bool // whether a read does that has just been answered; nil: always
	history *History
	r       *rand.Rand
	at      int // the node that is connected, or will be
	conn    *wire.Conn
}

// insisting is how long an operation with an ID is sent again: faults are over by then.
const insisting = time.Minute

// Do runs an operation, whose steps get their replies, and returns it as recorded.
func (c *Client) Do(ctx context.Context, steps []Step) Op {
	if c.spreads {
		spread(steps)
	}
	o := Op{Client: c.id, Region: c.region, Call: c.history.Now(), Steps: steps}
	for c.follow(ctx, &o); o.Outcome != OK && steps[0].Once != "" && c.history.Now()-o.Call < int64(insisting); c.follow(ctx, &o) {
		time.Sleep(20 * time.Millisecond)
	}
	o.Return = c.history.Now()
	if c.counts != nil && !c.counts() {
		o.Outcome, o.Error = Failed, "the home has moved"
	}
	if o.Outcome == Unknown {
		o.Return = forever
	}
	c.history.Add(o)
	return o
}

// follow asks a member, and then the nodes that redirects name.
func (c *Client) follow(ctx context.Context, o *Op) {
	for c.conn == nil && !c.member[c.at].Load() {
		c.at = c.r.IntN(len(c.addrs))
	}
	for hop := 0; ; hop++ {
		o.Outcome, o.Error = c.ask(ctx, o.Steps)
		o.Node = c.at
		if o.Outcome == OK || o.leaseLost() {
			break
		}
		next := c.redirected(o.Error)
		if next < 0 || o.Outcome == Unknown || hop == 5 {
			c.leave()
			break
		}
		c.close()
		c.at = next
	}
}

// leave goes to another node for the next operation.
func (c *Client) leave() {
	c.close()
	c.at = c.r.IntN(len(c.addrs))
}

func (c *Client) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// redirected returns the node that a MOVED names, or -1.
func (c *Client) redirected(text string) int {
	f := strings.Fields(text)
	if len(f) != 3 || f[0] != "MOVED" {
		return -1
	}
	return nodeAt(c.addrs, f[2])
}

func (c *Client) connect(ctx context.Context) (*wire.Conn, error) {
	if c.asks {
		r, err := wire.Once(ctx, c.addrs[c.at], c.timeout, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
		if err != nil {
			return nil, err
		}
		primary := -1
		if len(r.Elems) == 2 {
			primary = nodeAt(c.addrs, net.JoinHostPort(string(r.Elems[0].Str), string(r.Elems[1].Str)))
		}
		if primary < 0 {
			return nil, fmt.Errorf("the primary is %q", r.Raw)
		}
		c.at = primary
	}
	return wire.Dial(ctx, c.addrs[c.at], c.timeout)
}

// ask sends the steps to the present node.
func (c *Client) ask(ctx context.Context, steps []Step) (Outcome, string) {
	if c.conn == nil {
		conn, err := c.connect(ctx)
		if err != nil {
			return Failed, err.Error() // nothing was sent
		}
		c.conn = conn
		if c.stale {
			if _, err := conn.Do("READONLY"); err != nil {
				return Failed, err.Error()
			}
		}
	}
	for i := range steps {
		steps[i].Got = nil
	}
	if steps[0].Do == "watched" {
		return c.transferWatched(&steps[0])
	}
	replies := c.send(steps)
	if err := c.conn.Flush(); err != nil {
		return Unknown, err.Error()
	}
	moved, last := "", wire.Reply{}
	for range replies {
		r, err := c.conn.Receive()
		if err != nil {
			return Unknown, err.Error()
		}
		if r.IsError() && strings.HasPrefix(string(r.Str), "MOVED") {
			moved = string(r.Str)
		}
		last = r
	}
	if last.IsError() && !describesDefinition(steps[0], string(last.Str)) {
		outcome, text := outcomeOf(last)
		if outcome == Failed && moved != "" { // and so EXEC says EXECABORT
			text = moved
		}
		return outcome, text
	}
	if len(steps) == 1 {
		steps[0].Got = values(last)
		return OK, ""
	}
	if len(last.Elems) != len(steps) {
		return Unknown, "EXEC replied " + string(last.Raw)
	}
	for i, r := range last.Elems {
		if r.IsError() && !describesDefinition(steps[i], string(r.Str)) {
			return Unknown, "in EXEC: " + string(r.Str)
		}
		steps[i].Got = values(r)
	}
	return OK, ""
}

// send writes the commands of an operation and returns how many replies there will be, of which the last counts. Several that only read strings
// are one MGET half of the time, and a transaction otherwise.
func (c *Client) send(steps []Step) int {
	fence := steps[0].Fence
	if len(steps) > 1 && c.r.IntN(2) == 0 && !slices.ContainsFunc(steps, func(s Step) bool { return s.Do != "get" }) {
		args := []string{"MGET"}
		for _, s := range steps {
			args = append(args, s.Key)
		}
		c.conn.Send(fence.wrap(args...)...)
		return 1
	}
	if len(steps) > 1 {
		c.conn.Send(fence.wrap("MULTI")...)
	}
	for _, s := range steps {
		command := commands[s.Do]
		if command == nil {
			command = streamCommands[s.Do]
		}
		if command == nil {
			command = regionCommands[s.Do]
		}
		if command == nil {
			command = leaseCommands[s.Do]
		}
		if command == nil {
			command = captureCommands[s.Do]
		}
		if command == nil {
			command = searchCommands[s.Do]
		}
		args := command(s.Key, s.Value)
		if len(steps) == 1 {
			args = fence.wrap(args...)
		}
		if s.Once != "" {
			args = append([]string{"ONCE", s.Once}, args...)
		}
		c.conn.Send(args...)
	}
	if len(steps) == 1 {
		return 1
	}
	c.conn.Send("EXEC")
	return len(steps) + 2
}

// outcomeOf returns what an error reply says of its command.
func outcomeOf(r wire.Reply) (Outcome, string) {
	text := string(r.Str)
	if code, _, _ := strings.Cut(text, " "); slices.Contains(notExecuted, code) {
		return Failed, text
	}
	return Unknown, text
}

// transferWatched moves money as transferScript does, in a transaction that runs only if nobody changes the accounts meanwhile.
func (c *Client) transferWatched(s *Step) (Outcome, string) {
	from, to, _ := strings.Cut(s.Key, " ")
	for i, args := range [][]string{{"WATCH", from, to}, {"GET", from}} {
		r, err := c.conn.Do(args...)
		if err != nil {
			return Failed, err.Error() // it was only a read
		}
		if r.IsError() {
			return Failed, string(r.Str)
		}
		have, _ := strconv.Atoi(string(r.Str)) // there is no such key: then the checks say so
		if sum, _ := strconv.Atoi(s.Value); i == 1 && have < sum {
			s.Got = []string{"0"}
			_, err := c.conn.Do("UNWATCH")
			if err != nil {
				return Failed, err.Error()
			}
			return OK, ""
		}
	}
	c.conn.Send("MULTI")
	c.conn.Send("DECRBY", from, s.Value)
	c.conn.Send("INCRBY", to, s.Value)
	c.conn.Send("EXEC")
	if err := c.conn.Flush(); err != nil {
		return Unknown, err.Error()
	}
	var last wire.Reply
	for range 4 {
		var err error
		if last, err = c.conn.Receive(); err != nil {
			return Unknown, err.Error()
		}
	}
	switch {
	case last.IsError():
		return outcomeOf(last)
	case last.Null: // somebody has changed an account
		s.Got = []string{"0"}
	default:
		s.Got = []string{"1"}
	}
	return OK, ""
}

// values returns the strings of a reply, those of arrays in arrays one after the other. A null has none.
func values(r wire.Reply) (out []string) {
	switch {
	case r.Null:
		return nil
	case r.IsAggregate():
		for _, e := range r.Elems {
			out = append(out, values(e)...)
		}
		return out
	}
	return []string{string(r.Str)}
}
