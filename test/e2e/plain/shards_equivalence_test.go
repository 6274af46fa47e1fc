package plain

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/test/wire"
)

// Clients must not be able to distinguish several shards from one shard, or one shard from
// redis-server. These tests run the same conversations on all three while slots migrate, and
// compare the replies byte for byte.

// conversations have one step per line, with a client and its commands. "a: X ; Y" sends a pipeline
// and reads the replies, "a&" sends without reading, and "a=" reads one reply or message. A "~"
// after the name ignores the order of array elements. Arguments with spaces are quoted. The keys of
// one command share a hash tag.
var conversations = map[string]string{
	"all keys": `
a: MSET {x}1 1 {x}2 2 ; SET y 3 ; SET z 4 ; SELECT 3 ; SET w 5 ; DBSIZE ; SELECT 0 ; DBSIZE
b~ KEYS *
b~ KEYS {x}*
b: DBSIZE ; SCAN x ; SCAN 0 COUNT 0 ; SCAN 0 FOO ; KEYS nothing ; FLUSHDB FOO
b: SWAPDB 0 3 ; DBSIZE ; GET w ; GET y ; SWAPDB 0 99 ; SWAPDB a 1 ; SWAPDB 1 1 ; SWAPDB 3 0 ; GET y
a: MOVE y 5 ; MOVE y 5 ; GET y ; COPY z z DB 5 ; COPY z z DB 5 ; COPY z z DB 5 REPLACE ; SELECT 5 ; DBSIZE ; GET y ; GET z ; SELECT 0
c: FLUSHDB ASYNC ; DBSIZE ; RANDOMKEY ; SELECT 5 ; DBSIZE ; FLUSHALL SYNC ; DBSIZE ; SELECT 0`,

	"transactions": `
a: SET t1 x ; SET t2 y ; SET t3 z
a: MULTI ; DBSIZE ; SET t4 v ; DBSIZE ; GET t1 ; GET t2 ; PING ; SELECT 2 ; SET t5 q ; DBSIZE ; SELECT 0 ; EXEC
b~ KEYS *
a: MULTI ; FLUSHALL ; SET t1 1 ; SET t2 2 ; INCR t1 ; LPUSH t2 x ; DBSIZE ; EXEC ; DBSIZE
a: MULTI ; PING ; ECHO x ; EXEC ; MULTI ; EXEC ; MULTI ; NOSUCH ; EXEC ; EXEC ; DISCARD
a: WATCH t1 ; MULTI ; INCR t1 ; EXEC ; WATCH t1
b: INCR t1
a: MULTI ; INCR t1 ; EXEC ; GET t1 ; WATCH t1 ; UNWATCH
b: SET t1 7
a: MULTI ; INCR t1 ; EXEC ; WATCH nothere t1
b: FLUSHALL
a: MULTI ; SET t1 1 ; EXEC ; MULTI ; FLUSHDB ; EXEC ; DBSIZE ; MULTI ; SWAPDB 0 1 ; EXEC`,

	"scripts": `
a: SCRIPT LOAD "return redis.call('get', KEYS[1])" ; SET s1 1 ; SET s2 2 ; SET s3 3 ; SET s4 4
b: EVALSHA 4e6d8fc8bb01276962cce5371fa795a7763657ae 1 s1
b: SCRIPT EXISTS d3c21d0c2b9ca22f82737626a27bcaf5d288f99f f2180f334e61b6cd9beecd7eb4721473daaa9f4e
c: EVALSHA d3c21d0c2b9ca22f82737626a27bcaf5d288f99f 1 s1 ; EVALSHA d3c21d0c2b9ca22f82737626a27bcaf5d288f99f 1 s2 ; EVALSHA d3c21d0c2b9ca22f82737626a27bcaf5d288f99f 1 s3 ; EVALSHA d3c21d0c2b9ca22f82737626a27bcaf5d288f99f 1 s4
b: MULTI ; EVALSHA d3c21d0c2b9ca22f82737626a27bcaf5d288f99f 1 s4 ; EXEC ; SCRIPT KILL ; FUNCTION KILL ; SCRIPT FLUSH FOO
a: EVAL "return KEYS[1]" 1 s1 ; EVALSHA 4ca238f611c9d0ae4e9a75a5dbac22aedc1e44a8 1 s2 ; EVALSHA 4ca238f611c9d0ae4e9a75a5dbac22aedc1e44a8 1 s3
a: EVAL "redis.call('select', 4) redis.call('set', KEYS[1], 'x') return redis.call('get', KEYS[1])" 1 s1 ; GET s1
a: EVAL "redis.call('flushall') return redis.call('set', KEYS[1], 'x')" 1 s1 ; DBSIZE
a: EVAL "return redis.pcall('nosuch')" 0 ; EVAL "return redis.call('get', KEYS[1])" 1 s1
b: SCRIPT FLUSH
a: EVALSHA d3c21d0c2b9ca22f82737626a27bcaf5d288f99f 1 s1 ; EVALSHA d3c21d0c2b9ca22f82737626a27bcaf5d288f99f 1 s2
a: FUNCTION LOAD "#!lua name=lib\nredis.register_function('f', function(k, a) return redis.call('incr', k[1]) end)"
b: FUNCTION LOAD "#!lua name=lib\nredis.register_function('f', function(k, a) return redis.call('incr', k[1]) end)"
b: FCALL f 1 f1 ; FCALL f 1 f2 ; FCALL f 1 f3 ; FCALL f 1 f4 ; FCALL g 0 ; FUNCTION LIST ; FUNCTION STATS ; FUNCTION DUMP
c: FUNCTION DELETE lib ; FUNCTION DELETE lib
a: FCALL f 1 f1 ; FCALL f 1 f2 ; FCALL f 1 f3 ; FUNCTION FLUSH ; FUNCTION STATS`,

	"pipelines": `
a: SET p1 1 ; SET p2 2 ; INCR p1 ; INCR p2 ; LPUSH p1 x ; GET p1 ; GET p2 ; HSET p3 f v ; GET p3 ; HGETALL p3 ; NOSUCH ; GET ; TTL p1 ; OBJECT ENCODING p1 ; OBJECT HELP ; TYPE p3
a: CLIENT REPLY SKIP ; SET p4 1 ; GET p4 ; CLIENT REPLY OFF ; SET p5 5 ; SET p6 6 ; DBSIZE ; CLIENT REPLY ON ; GET p5 ; GET p6
a: SETRANGE p7 300000 x ; GETRANGE p7 0 200000 ; GET p1 ; GETRANGE p7 0 100000 ; GET p2 ; GET p7 ; DEBUG OBJECT nothere ; DEBUG SLEEP 0
a: DEL p1 ; DEL p2 ; EXISTS p1 ; SET p1 x EX 100 ; PERSIST p1 ; GETDEL p1 ; OBJECT FREQ p2 ; OBJECT REFCOUNT p2 ; OBJECT REFCOUNT p4 ; DUMP p2`,

	"blocking": `
a& BLPOP q1 0
b: RPUSH q1 x
a=
a& BLPOP q2 q2 0
b: MULTI ; RPUSH q2 x ; RPUSH q2 y ; EXEC
a=
a: LRANGE q2 0 -1 ; BLPOP q3 0.01 ; BLPOP q3 x
a& BLMOVE {m}1 {m}2 LEFT RIGHT 0
b: RPUSH {m}1 z
a=
a: XGROUP CREATE st g $ MKSTREAM
a& XREADGROUP GROUP g c BLOCK 0 STREAMS st >
b: XADD st 1-1 f v
a=
a& BZPOPMIN zs 0
b: ZADD zs 1 m
a=
a& BLPOP q4 0
b: SET q4 x ; DEL q4 ; RPUSH q4 v
a=`,

	"tracking": `
a: HELLO 3
b: HELLO 3
a: CLIENT TRACKING ON ; SET c1 1 ; SET c2 2 ; SET c3 3 ; GET c1 ; GET c2 ; GET c3
a: CLIENT TRACKING OFF ; CLIENT TRACKING ON OPTIN ; GET c1 ; CLIENT CACHING YES ; GET c2 ; CLIENT TRACKING OFF ; CLIENT CACHING YES
a: CLIENT TRACKING ON BCAST PREFIX c PREFIX d ; CLIENT TRACKING OFF`,
}

// hidden are the parts of a reply that differ from server to server.
var hidden = []string{"HELLO"}

// forgetAll is the invalidation that tracking clients receive when slots migrate.
const forgetAll = ">2\r\n$10\r\ninvalidate\r\n_\r\n"

// speaker is one server in a conversation.
type speaker struct {
	name  string
	addrs []string
	conns map[byte]*wire.Conn
}

func (s *speaker) conn(t *testing.T, who byte) *wire.Conn {
	t.Helper()
	if s.conns[who] == nil {
		conn, err := wire.Dial(context.Background(), s.addrs[int(who)%len(s.addrs)], e2e.Timeout)
		e2e.Must(t, err)
		s.conns[who] = conn
	}
	return s.conns[who]
}

// line runs one line of a conversation and returns the replies.
func (s *speaker) line(t *testing.T, line string) (replies []string) {
	t.Helper()
	if line[1] == '?' {
		return s.messages(t, line[0])
	}
	conn, rest := s.conn(t, line[0]), strings.TrimSpace(line[2:])
	sent := strings.Split(rest, " ; ")
	if line[1] == '=' {
		sent = []string{""}
	} else {
		for _, command := range sent {
			conn.Send(words(t, command)...)
		}
		e2e.Must(t, conn.Flush())
	}
	if line[1] == '&' {
		return nil
	}
	for _, command := range sent {
		if strings.HasPrefix(command, "CLIENT REPLY OFF") || strings.HasPrefix(command, "CLIENT REPLY SKIP") {
			return append(replies, s.after(t, conn, sent)...)
		}
		r, err := conn.Receive()
		for err == nil && string(r.Raw) == forgetAll {
			r, err = conn.Receive()
		}
		if err != nil {
			t.Fatalf("%s: %s: %v", s.name, command, err)
		}
		replies = append(replies, shown(r, command, line[1] == '~'))
	}
	return replies
}

// after reads everything that arrives while replies are turned off, up to the reply to a final
// command.
func (s *speaker) after(t *testing.T, conn *wire.Conn, _ []string) (replies []string) {
	t.Helper()
	conn.Send("ECHO", "end")
	e2e.Must(t, conn.Flush())
	for {
		r, err := conn.Receive()
		e2e.Must(t, err)
		if replies = append(replies, string(r.Raw)); string(r.Raw) == "$3\r\nend\r\n" {
			return replies
		}
	}
}

func shown(r wire.Reply, command string, unordered bool) string {
	if slices.ContainsFunc(hidden, func(h string) bool { return strings.HasPrefix(command, h) }) {
		return ""
	}
	if unordered {
		all := r.Strings()
		slices.Sort(all)
		return fmt.Sprintf("%q", all)
	}
	return string(r.Raw)
}

// words splits a command.
func words(t *testing.T, command string) (all []string) {
	t.Helper()
	for rest := command; rest != ""; rest = strings.TrimLeft(rest, " ") {
		word, more, _ := strings.Cut(rest, " ")
		if rest[0] == '"' {
			quoted, err := strconv.QuotedPrefix(rest)
			e2e.Must(t, err)
			word, err = strconv.Unquote(quoted)
			e2e.Must(t, err)
			more = rest[len(quoted):]
		}
		all, rest = append(all, word), more
	}
	return all
}

// TestShardsAlike repeats all conversations while the number of shards changes.
func TestShardsAlike(t *testing.T) {
	t.Parallel()
	e2e.Tool(t, "redis-server")
	debug := []string{"--enable-debug-command", "yes"}
	sharded := e2e.StartLoopbackPlainNodes(t)
	plain := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Loopback: true, Args: debug})
	redis := harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 1, Loopback: true, Args: debug})

	stop := keepMoving(t, sharded)
	defer stop()
	names := make([]string, 0, len(conversations))
	for name := range conversations {
		names = append(names, name)
	}
	slices.Sort(names)
	for round := range e2e.Scaled(12, 2) {
		for _, name := range names {
			for try := 1; ; try++ {
				differences, uncertain := compareConversation(t, conversations[name], sharded, plain, redis)
				// Such a reply is correct after an election, which can happen on a busy machine.
				if len(differences) > 0 && uncertain && try < 10 {
					continue
				}
				for _, d := range differences {
					t.Errorf("%s, round %d: %s", name, round, d)
				}
				break
			}
		}
	}
}

// keepMoving sets random shard counts, including one, until stop is called.
func keepMoving(t *testing.T, c *harness.Cluster) (stop func()) {
	seed := seeds.New(t)
	random := rand.New(rand.NewPCG(seed, 0))
	ctx, cancel := context.WithCancel(context.Background())
	var wait sync.WaitGroup
	changes := 0
	wait.Go(func() {
		// Make at least two changes, even if the test finishes quickly.
		for late := time.Now().Add(e2e.Timeout); ctx.Err() == nil || changes < 2 && time.Now().Before(late); {
			count := random.IntN(5) + 1
			if r, err := e2e.Ask(c.Addr(random.IntN(c.Len())), "CLUSTER", "MIGRATION", "SHARDS", fmt.Sprint(count)); err == nil && !r.IsError() {
				changes++
			} else {
				time.Sleep(10 * time.Millisecond) // Slots are still migrating.
			}
		}
	})
	return func() {
		cancel()
		wait.Wait()
		if changes < 2 {
			t.Errorf("the number of shards has changed %d times", changes)
		}
		t.Logf("the number of shards has changed %d times", changes)
	}
}

// compareConversation runs one conversation on all three servers. If one shard has a documented
// difference from redis-server, several shards must differ in the same way. It returns the
// differences, and whether leader or shard changes could explain them.
func compareConversation(t *testing.T, text string, sharded, plain, redis *harness.Cluster) (differences []string, uncertain bool) {
	t.Helper()
	servers := []*speaker{{name: "sharded", addrs: sharded.Addrs()}, {name: "plain", addrs: plain.Addrs()}, {name: "redis-server", addrs: redis.Addrs()}}
	for _, s := range servers {
		s.conns = map[byte]*wire.Conn{}
		defer func() {
			for _, conn := range s.conns {
				conn.Close()
			}
		}()
		s.line(t, "z: FLUSHALL ; SCRIPT FLUSH ; FUNCTION FLUSH")
	}
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		var replies [3][]string
		for i, s := range servers {
			replies[i] = s.line(t, line)
		}
		for i := range replies[0] {
			// EXEC after WATCH may also return null if slots have migrated in between.
			uncertain = uncertain || strings.Contains(replies[0][i], "-UNCERTAIN") || replies[0][i] == "*-1\r\n" && strings.Contains(line, "EXEC")
			if i >= len(replies[1]) || replies[0][i] != replies[1][i] {
				differences = append(differences, fmt.Sprintf("%s\nreply %d: %.300q\nplain:   %.300q\nredis:   %.300q", line, i, replies[0][i], at(replies[1], i), at(replies[2], i)))
				break
			}
		}
		if len(replies[0]) != len(replies[1]) {
			differences = append(differences, fmt.Sprintf("%s: %d replies, %d of a plain server", line, len(replies[0]), len(replies[1])))
		}
	}
	return differences, uncertain
}

func at(all []string, i int) string {
	if i < len(all) {
		return all[i]
	}
	return "none"
}
