package plain

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// steadyConversations span several shards, and run without slot migration, which would invalidate
// client caches and could abort EXEC after WATCH. "a?" reads a client's pending messages.
var steadyConversations = map[string]string{
	"held": `
a: APPEND a1 hello ; APPEND a1 x ; SETRANGE a2 1 x ; INCRBYFLOAT a3 1 ; SADD a4 1 2 x ; SREM a4 x ; HSET a5 f v ; ZADD a6 1 m
a: MULTI ; APPEND a1 x ; APPEND a2 x ; INCRBYFLOAT a3 1 ; SADD a4 3 ; HSET a5 f w ; ZINCRBY a6 1 m ; OBJECT ENCODING a1 ; OBJECT ENCODING a4 ; EXEC
a: OBJECT ENCODING a1 ; OBJECT ENCODING a2 ; OBJECT ENCODING a3 ; OBJECT ENCODING a4 ; OBJECT ENCODING a5 ; OBJECT ENCODING a6
a: SELECT 3 ; MSET b1 1 b2 2 b3 3 ; SELECT 0 ; DEBUG DIGEST ; DEBUG DIGEST-VALUE a1 a2 a3`,

	"all keys": `
a: MULTI ; SET k1 1 ; DBSIZE ; MSET k1 1 k2 2 k3 3 ; DBSIZE ; MGET k1 k2 k3 k4 ; RENAME k1 k4 ; KEYS k4 ; EXEC
a: MULTI ; SWAPDB 0 1 ; MSETNX k1 1 k2 2 k3 3 ; SWAPDB 0 1 ; DBSIZE ; BLPOP k5 k6 0 ; SUNIONSTORE k1 k2 k3 ; EXEC ; EXISTS k1 k2 k3 k4
a: MULTI ; FLUSHALL ; MSET k1 1 k2 2 ; PING ; EVAL "return redis.call('mget', 'k1', 'k2')" 0 ; INCR k1 ; FLUSHDB ; MSET k3 3 k4 4 ; EXEC ; MGET k1 k2 k3 k4
a: EVAL "local s = 0 for _, k in ipairs(redis.call('keys', '*')) do s = s + redis.call('get', k) end return redis.call('incrby', 'sum', s)" 0 ; DBSIZE
a: WATCH k3 k4 sum
b: SET k4 5
a: MULTI ; MSET k1 1 k2 2 ; FLUSHALL ; EXEC ; DBSIZE`,

	"once": `
a: ONCE 1 MSET o1 1 o2 2 o3 3 ; ONCE 1 MSET o1 1 o2 2 o3 3 ; ONCE 2 DEL o1 o2 o3 ; ONCE 2 DEL o1 o2 o3 ; ONCE 1 SET o1 5
a: ONCE 3 EVAL "redis.call('incr', 'sum') return redis.call('incr', KEYS[1])" 2 o1 o2 ; ONCE 3 EVAL "redis.call('incr', 'sum') return redis.call('incr', KEYS[1])" 2 o1 o2 ; GET sum
b: ONCE 4 MULTI ; INCR o1 ; INCR o2 ; RPUSH o3 x ; EXEC
a: ONCE 4 MULTI ; INCR o1 ; INCR o2 ; RPUSH o3 x ; EXEC ; LRANGE o3 0 -1
b: ONCE 5 LMPOP 2 o4 o3 LEFT ; ONCE 5 LMPOP 2 o4 o3 LEFT ; ONCE 6 LPUSH o1 x ; ONCE 6 RENAME o1 o5 ; ONCE 6 RENAME o1 o5 ; DBSIZE ; KEYS o5`,

	"tracking": `
a: HELLO 3
a: CLIENT TRACKING ON ; MSET t1 1 t2 2 t3 3 t4 4 ; MGET t1 t2 t3 t4
b: MSET t1 1 t2 2
a?
a: MGET t1 t2 ; CLIENT TRACKING OFF ; CLIENT TRACKING ON NOLOOP ; MGET t1 t2 t3 t4
a: MSET t1 1 t2 2 t3 3 t4 4 ; MULTI ; INCR t1 ; INCR t2 ; EXEC
a?
a: MGET t1 t2
b: FLUSHALL
a?
a: CLIENT TRACKING OFF ; CLIENT TRACKING ON BCAST PREFIX t
b: MULTI ; SET t1 1 ; SET t2 2 ; SET t3 3 ; SET t4 4 ; EXEC
a?`,
}

// TestShardsSteady compares steadyConversations on four shards, one shard and redis-server.
func TestShardsSteady(t *testing.T) {
	t.Parallel()
	e2e.Tool(t, "redis-server")
	one := func(kind harness.Kind) *harness.Cluster {
		return harness.New(t, harness.Options{Kind: kind, Nodes: 1, Loopback: true, Args: []string{"--enable-debug-command", "yes"}})
	}
	sharded, plain, redis := one(harness.Quorate{}), one(harness.Quorate{}), one(harness.Redis{})
	e2e.Must(t, sharded.Divide(context.Background(), 4))
	for _, name := range slices.Sorted(maps.Keys(steadyConversations)) {
		differences, _ := compareConversation(t, steadyConversations[name], sharded, plain, redis)
		for _, d := range differences {
			t.Errorf("%s: %s", name, d)
		}
	}
}

// messages returns the pending messages of a RESP3 client, ignoring their order. Only the client
// that changed two keys can know which changed first.
func (s *speaker) messages(t *testing.T, who byte) []string {
	t.Helper()
	conn := s.conn(t, who)
	conn.Send("PING")
	e2e.Must(t, conn.Flush())
	var all []string
	for {
		r, err := conn.Receive()
		e2e.Must(t, err)
		if string(r.Raw) == "+PONG\r\n" {
			slices.Sort(all)
			return []string{strings.Join(all, "")}
		}
		all = append(all, messageParts(r)...)
	}
}

// messageParts splits an invalidation into one per key, because their batching varies. It returns
// other messages unchanged.
func messageParts(r wire.Reply) (all []string) {
	if len(r.Elems) != 2 || string(r.Elems[0].Str) != "invalidate" || r.Elems[1].Null {
		return []string{string(r.Raw)}
	}
	for _, key := range r.Elems[1].Strings() {
		all = append(all, "invalidate "+key+"\n")
	}
	return all
}
