package cost

import (
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

const (
	elementBytes = 48
	timeout      = 2 * time.Minute
)

// Client runs cases on its own keys, through one node of a cluster.
type Client struct {
	Vars map[string]string // the variables of the cases, by name

	conn, waker *wire.Conn
	random      *rand.ChaCha8
	counter     int
}

// NewClient chooses keys that contain name. If apart is set, they are in different shards, and $a
// is in the lowest one. Otherwise, they share a hash tag.
func NewClient(tb testing.TB, cluster *harness.Cluster, name string, apart bool) *Client {
	if apart {
		return NewClientAt(tb, cluster, name, 0, 0, 1, 2)
	}
	return NewClientAt(tb, cluster, name, 0)
}

// NewClientAt connects to the given node, and puts $a, $b and $e into the shards at the given positions.
func NewClientAt(tb testing.TB, cluster *harness.Cluster, name string, node int, positions ...int) *Client {
	dial := func() *wire.Conn {
		conn, err := cluster.DialLocal(tb.Context(), cluster.Addr(node))
		must(tb, err)
		tb.Cleanup(func() { conn.Close() })
		return wire.NewConn(conn, timeout)
	}
	c := &Client{conn: dial(), waker: dial(), random: rand.NewChaCha8([32]byte{}),
		Vars: map[string]string{"script": script, "library": library, "empty": ""}}
	var tags [3]int
	if positions != nil {
		of, err := harness.Shards(tb.Context(), cluster.Addr(0))
		must(tb, err)
		byShard := map[int]int{}
		for tag := range 100 {
			byShard[of[hashslot.Of([]byte(strconv.Itoa(tag)))]] = tag
		}
		shards := slices.Sorted(maps.Keys(byShard))
		for i, position := range positions {
			tags[i] = byShard[shards[position]]
		}
	}
	for key, shard := range map[string]int{"a": 0, "b": 1, "c": 0, "d": 1, "e": 2} {
		c.Vars[key] = fmt.Sprintf("{%d}%s:%s", tags[shard], name, key)
	}
	return c
}

// Load stores values with n elements at $a and $b, until the test ends.
func (c *Client) Load(tb testing.TB, d Dataset, n int) {
	if d.limit > 0 {
		n = min(n, d.limit)
	}
	c.Vars["n"], c.Vars["bytes"] = strconv.Itoa(n), strconv.Itoa(n*elementBytes)
	tb.Cleanup(func() { c.Do(tb, "DEL $a $c; DEL $b $d; DEL $e") })
	c.Do(tb, d.create)
	for left := n / max(d.weight, 1); left > 0 && d.add != ""; left -= 500 {
		var commands [][]string
		for range min(left, 500) {
			if c.counter++; d.single || commands == nil {
				commands = append(commands, c.expand(d.add)...)
			}
			last := &commands[len(commands)-1]
			*last = append(*last, c.expand(d.element)[0]...)
		}
		send(tb, c.conn, commands)
		receive(tb, c.conn, commands)
	}
	c.Do(tb, "COPY $a $b")
}

// Do sends commands in the notation of Case, and returns the last reply. An error fails the test.
func (c *Client) Do(tb testing.TB, text string) wire.Reply {
	commands := c.expand(text)
	send(tb, c.conn, commands)
	return receive(tb, c.conn, commands)
}

// Reset deletes the keys that a case expects to be missing.
func (c *Client) Reset(tb testing.TB) { c.Do(tb, "DEL $c; DEL $d; DEL $e") }

// Call runs a case once. It calls start and stop around the part that is measured.
func (c *Client) Call(tb testing.TB, x Case, start, stop func()) {
	c.counter++
	reply := c.Do(tb, x.Before)
	if len(reply.Elems) > 0 {
		reply = reply.Elems[0]
	}
	c.Vars["reply"] = string(reply.Str)
	run, wake := c.expand(x.Run), c.expand(x.Wake)
	start()
	send(tb, c.conn, run)
	if wake != nil {
		must(tb, poll.Every(context.Background(), time.Millisecond, timeout, poll.Condition(func() bool {
			r, err := c.waker.Do("INFO", "clients")
			must(tb, err)
			return strings.Contains(string(r.Str), "\nblocked_clients:1\r")
		})))
		send(tb, c.waker, wake)
		receive(tb, c.waker, wake)
	}
	receive(tb, c.conn, run)
	stop()
	c.Do(tb, x.After)
}

var variable = regexp.MustCompile(`\$[a-z]+|\$\{[a-z]+\}`)

func (c *Client) expand(text string) (commands [][]string) {
	for command := range strings.SplitSeq(text, ";") {
		args := strings.Fields(command)
		for i, arg := range args {
			args[i] = variable.ReplaceAllStringFunc(arg, c.value)
		}
		if len(args) > 0 {
			commands = append(commands, args)
		}
	}
	return commands
}

func (c *Client) value(name string) string {
	switch name = strings.Trim(name, "${}"); name {
	case "i":
		return strconv.Itoa(c.counter)
	case "random":
		var b [elementBytes * 3 / 4]byte
		_, _ = c.random.Read(b[:]) // It never fails.
		return base64.RawURLEncoding.EncodeToString(b[:])
	}
	return c.Vars[name]
}

func send(tb testing.TB, conn *wire.Conn, commands [][]string) {
	for _, args := range commands {
		conn.Send(args...)
	}
	must(tb, conn.Flush())
}

// receive reads all replies before it reports an error, so that the connection remains usable.
func receive(tb testing.TB, conn *wire.Conn, commands [][]string) (last wire.Reply) {
	var failure, err error
	for _, args := range commands {
		last, err = conn.Receive()
		must(tb, err)
		if failure == nil && (last.IsError() || slices.ContainsFunc(last.Elems, wire.Reply.IsError)) {
			failure = fmt.Errorf("%s: %.300q", args[0], last.Raw)
		}
	}
	must(tb, failure)
	return last
}

func must(tb testing.TB, err error) {
	if err != nil {
		tb.Helper()
		tb.Fatal(err)
	}
}
