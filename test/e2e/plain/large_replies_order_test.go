package plain

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/test/wire"
)

// TestPipelineWithLargeReplies mixes small replies with those that are first measured and then
// produced again. Each command must get exactly its own.
func TestPipelineWithLargeReplies(t *testing.T) {
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, _ int) {
		random, conn := rand.New(rand.NewPCG(seeds.New(t), 0)), e2e.DialNode(t, c, node)
		values := map[string]string{}
		for key, size := range map[string]int{"a": 1, "b": 300_000, "c": 1_200_000, "d": 2_000_000} {
			values[key] = strings.Repeat(key, size)
			expectRaw(t, conn, "+OK\r\n", "SET", key, values[key])
		}
		keys := strings.Split(strings.Repeat("a", 77)+"cc"+strings.Repeat("a", 20)+"c", "")
		for range e2e.Scaled(300, 30) {
			conn := e2e.DialNode(t, c, node)
			expectValues(t, conn, []string{"a"}, values)
			expectValues(t, conn, keys, values)
			e2e.Must(t, conn.Close())
			keys = slices.Repeat([]string{"a"}, 1+random.IntN(130))
			for range 5 {
				keys[random.IntN(len(keys))] = []string{"b", "c", "d"}[random.IntN(3)]
			}
		}
	})
}

func expectValues(t *testing.T, conn *wire.Conn, keys []string, values map[string]string) {
	t.Helper()
	for _, key := range keys {
		conn.Send("GET", key)
	}
	e2e.Must(t, conn.Flush())
	for i, key := range keys {
		if r, err := conn.Receive(); err != nil || string(r.Str) != values[key] {
			t.Fatalf("reply %d to %s: got %.20q, %v", i, strings.Join(keys, ""), r.Str, err)
		}
	}
	expectRaw(t, conn, "+PONG\r\n", "PING")
}

// TestLargeRepliesAcrossShards covers replies that are joined with those of another shard, and reads
// that run again with more keys. With four shards, a, b and c are in different ones.
func TestLargeRepliesAcrossShards(t *testing.T) {
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, _ int) {
		conn, item := e2e.DialNode(t, c, node), strings.Repeat("x", 15_000)
		value, list := strings.Repeat(item, 100), slices.Repeat([]string{item}, 100)
		e2e.Do(t, conn, append([]string{"RPUSH", "list{b}"}, list...)...)
		e2e.Do(t, conn, "RPUSH", "names{b}", "c")
		e2e.Do(t, conn, "SET", "c", value)
		for command, want := range map[string]string{
			"LRANGE list{b} 0 -1":                       fmt.Sprint(list),
			"SORT_RO names{b} ALPHA GET *":              "[" + value + "]",
			"EVAL_RO return(redis.call('get','c')) 1 b": value,
		} {
			conn := e2e.DialNode(t, c, node)
			expectRaw(t, conn, ":0\r\n", "EXISTS", "a")
			for _, line := range []string{"EXISTS a", command, "EXISTS c"} {
				conn.Send(strings.Fields(line)...)
			}
			e2e.Must(t, conn.Flush())
			for _, want := range []string{"0", want, "1"} {
				if r, err := conn.Receive(); err != nil || oneLine(r) != want {
					t.Errorf("%s: got %.20q, %v, want %.20q", command, oneLine(r), err, want)
					break
				}
			}
		}
	})
}

// TestLargeReplyEndsWithEmptyString covers a measured reply from which only empty strings are omitted.
func TestLargeReplyEndsWithEmptyString(t *testing.T) {
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, _ int) {
		conn, half := e2e.DialNode(t, c, node), strings.Repeat("x", 600_000)
		expectRaw(t, conn, "+OK\r\n", "MSET", "{a}half", half, "{a}empty", "")
		conn.Send("MGET", "{a}half", "{a}half", "{a}empty")
		if r, err := conn.Do("PING"); err != nil || !slices.Equal(r.Strings(), []string{half, half, ""}) {
			t.Fatalf("the reply ends with %q, %v", r.Raw[max(len(r.Raw)-20, 0):], err)
		}
	})
}
