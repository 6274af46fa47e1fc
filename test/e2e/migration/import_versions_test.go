package migration

import (
	"context"
	"crypto/sha1"
	"encoding/hex"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/wire"
)

// oldServersEnv is the environment variable that names a directory with one subdirectory per
// version of redis-server.
const oldServersEnv = "QUORATE_OLD_SERVERS"

// since is a command template and the version that introduced it. "#" stands for a key number, "@"
// for a value and "$name" for a script. ";" separates the commands of a transaction.
type since struct {
	version int // 207 is 2.7
	text    string
}

var vocabulary = []since{
	{206, "SET str# @"}, {206, "SETEX str# 1000 @"}, {206, "PSETEX str# 1000000 @"}, {206, "SETNX str# @"}, {206, "GETSET str# @"},
	{206, "APPEND str# @"}, {206, "SETRANGE str# 30 @"}, {206, "MSET str# @ str# @"}, {206, "MSETNX str# @ str# @"},
	{206, "SET int# @"}, {206, "INCR int#"}, {206, "DECRBY int# @"}, {206, "INCRBYFLOAT float# 0.@"}, {206, "SET str# @ EX 1000 NX"},
	{206, "SETBIT bits# @ 1"}, {206, "BITOP XOR bits# bits# bits#"},
	{206, "RPUSH list# @ x@"}, {206, "LPUSH list# @"}, {206, "LINSERT list# BEFORE @ new"}, {206, "LSET list# 0 @"}, {206, "LREM list# 0 @"},
	{206, "LTRIM list# 0 300"}, {206, "RPOPLPUSH list# list#"}, {206, "LPOP list#"}, {206, "MULTI ; BRPOP list# 1 ; EXEC"}, {206, "MULTI ; BRPOPLPUSH list# list# 1 ; EXEC"},
	{206, "SADD ints# @ @ @"}, {206, "SADD set# @ m@"}, {206, "SPOP set#"}, {206, "SMOVE set# set# @"}, {206, "SREM set# @"},
	{206, "SUNIONSTORE set# set# ints#"}, {206, "SINTERSTORE set# set# set#"}, {206, "SORT list# ALPHA STORE list#"},
	{206, "HSET hash# @ @"}, {206, "HMSET hash# f@ @ g @"}, {206, "HINCRBY hash# n @"}, {206, "HINCRBYFLOAT hash# d 0.@"}, {206, "HDEL hash# @"},
	{206, "ZADD zset# @ m@"}, {206, "ZADD zset# 0.@ m@"}, {206, "ZINCRBY zset# 1.@ m@"}, {206, "ZREM zset# m@"}, {206, "ZREMRANGEBYRANK zset# 0 1"},
	{206, "ZREMRANGEBYSCORE zset# 0 (@"}, {206, "ZUNIONSTORE zset# 2 zset# zset# WEIGHTS 2 0.5"}, {206, "ZINTERSTORE zset# 2 zset# set# AGGREGATE MAX"},
	{206, "EXPIRE hash# 1000"}, {206, "PEXPIRE str# 100"}, {206, "EXPIREAT set# 4000000000"}, {206, "PERSIST hash#"}, {206, "EXPIRE list# 0"},
	{206, "DEL str# list# hash#"}, {206, "RENAME str# str#"}, {206, "RENAMENX zset# zset#"}, {206, "MOVE str# 5"}, {206, "PUBLISH channel @"},
	{206, "MULTI ; SET str# @ ; INCR int# ; LPUSH list# @ ; EXEC"}, {206, "MULTI ; SPOP set# ; SELECT 3 ; SADD set# @ ; SELECT 0 ; EXEC"},
	{206, "EVAL $order 2 set# list#"}, {206, "EVAL $fields 2 hash# list#"}, {206, "EVAL $random 1 str#"}, {206, "EVALSHA %sha 1 int# @"},
	{206, "EVAL $time 1 str#"}, {206, "SCRIPT LOAD $sha"},
	{209, "PFADD hll# @ @ @"}, {209, "PFMERGE hll# hll# hll#"}, {209, "PFCOUNT hll#"}, {209, "ZREMRANGEBYLEX zset# [a (b"},
	{302, "GEOADD geo# 13.@ 38.@ p@"}, {302, "GEORADIUS geo# 13 38 50 km STORE zset#"}, {302, "BITFIELD bits# SET u8 #1 @ INCRBY i5 100 1"},
	{302, "SPOP set# 2"}, {302, "ZADD zset# XX CH @ m@"}, {302, "ZADD zset# INCR @ m@"}, {302, "EVAL $effects 2 set# list#"},
	{400, "UNLINK str# set#"}, {400, "SWAPDB 1 2"}, {400, "HSET hash# @ @ @ @"}, {400, "TOUCH str#"},
	{500, "XADD stream# MAXLEN ~ 300 * f @ g x"}, {500, "XADD stream# * f @"}, {500, "XADD stream# * other @ third @ 4 5"}, {500, "XTRIM stream# MAXLEN 200"},
	{500, "XGROUP CREATE stream# group $ MKSTREAM"}, {500, "XGROUP CREATE stream# all 0"}, {500, "XREADGROUP GROUP group c@ COUNT 3 STREAMS stream# >"},
	{500, "XREADGROUP GROUP all one COUNT 5 STREAMS stream# >"}, {500, "XREADGROUP GROUP all quick COUNT 1 NOACK STREAMS stream# >"},
	{500, "EVAL $ack 1 stream#"}, {500, "EVAL $claim 1 stream#"}, {500, "XGROUP SETID stream# group 0"}, {500, "XGROUP DELCONSUMER stream# group c@"},
	{500, "XGROUP DESTROY stream# group"}, {500, "ZPOPMIN zset# 2"}, {500, "ZPOPMAX zset#"}, {500, "MULTI ; BZPOPMIN zset# zset# 1 ; EXEC"},
	{600, "SET str# @ KEEPTTL"}, {602, "XGROUP CREATECONSUMER stream# group c@"}, {602, "XADD stream# NOMKSTREAM * f @"}, {602, "XTRIM stream# MINID ~ 5 LIMIT 100"},
	{602, "XAUTOCLAIM stream# all two 0 0 COUNT 3"}, {602, "COPY hash# hash# REPLACE"}, {602, "COPY stream# stream#"}, {602, "LMOVE list# list# LEFT RIGHT"},
	{602, "MULTI ; BLMOVE list# list# LEFT RIGHT 1 ; EXEC"}, {602, "GETEX str# EX 500"}, {602, "GETEX str# PERSIST"}, {602, "GETDEL str#"}, {602, "SET str# @ GET PX 900000"},
	{602, "ZRANGESTORE zset# zset# 0 5"}, {602, "ZDIFFSTORE zset# 2 zset# zset#"}, {602, "GEOSEARCHSTORE zset# geo# FROMLONLAT 13 38 BYRADIUS 70 km"},
	{602, "LPOP list# 3"}, {602, "ZADD zset# GT @ m@"},
	{700, "LMPOP 2 list# list# LEFT COUNT 2"}, {700, "ZMPOP 1 zset# MIN COUNT 2"}, {700, "EXPIRE str# 5000 GT"}, {700, "FCALL store 1 str# @"}, {700, "SPUBLISH s @"},
	{700, "PEXPIRETIME str#"}, {700, "SET str# @ NX GET"}, {700, "BITFIELD_RO bits# GET u8 0"}, {700, "XADD stream# 1-* f @"},
}

// scripts are used by the vocabulary. Old versions replicate them verbatim, and newer ones
// replicate their effects.
var scripts = map[string]string{
	"$order":   "for _, m in ipairs(redis.call('SMEMBERS', KEYS[1])) do redis.call('RPUSH', KEYS[2], m) end return redis.call('LTRIM', KEYS[2], -200, -1)",
	"$fields":  "local k, v = redis.call('HKEYS', KEYS[1]), redis.call('HVALS', KEYS[1]) for i = 1, #k do redis.call('LPUSH', KEYS[2], k[i], v[i]) end",
	"$random":  "return redis.call('SET', KEYS[1], tostring(math.random()) .. ' ' .. math.random(1000))",
	"$sha":     "redis.call('INCRBY', KEYS[1], ARGV[1]) return redis.call('EXPIRE', KEYS[1], 2000)",
	"$time":    "redis.call('SETEX', KEYS[1], 100, redis.call('DBSIZE')) return redis.call('TIME')",
	"$effects": "redis.replicate_commands() local m = redis.call('SRANDMEMBER', KEYS[1]) if m then redis.call('SREM', KEYS[1], m) redis.call('LPUSH', KEYS[2], m) end",
	"$ack": "local m = redis.call('XREADGROUP', 'GROUP', 'all', 'one', 'COUNT', 2, 'STREAMS', KEYS[1], 0) if m and m[1][2][1] then redis.call('XACK', KEYS[1], 'all', m[1][2][1][1]) " +
		"redis.call('XDEL', KEYS[1], m[1][2][1][1]) end",
	"$claim": "local m = redis.call('XPENDING', KEYS[1], 'all', '-', '+', 3) for _, e in ipairs(m) do redis.call('XCLAIM', KEYS[1], 'all', 'three', 0, e[1]) end",
}

// wordsOf returns a random command that the given version supports.
func wordsOf(r *rand.Rand, version int) []string {
	row := vocabulary[r.IntN(len(vocabulary))]
	for row.version > version {
		row = vocabulary[r.IntN(len(vocabulary))]
	}
	words := strings.Fields(row.text)
	for i, w := range words {
		if s, ok := scripts[w]; ok {
			words[i] = s
			continue
		}
		if w == "%sha" {
			sum := sha1.Sum([]byte(scripts["$sha"]))
			words[i] = hex.EncodeToString(sum[:])
			continue
		}
		if !strings.HasPrefix(w, "#") { // A leading "#" is a BITFIELD offset.
			w = strings.ReplaceAll(w, "#", strconv.Itoa(r.IntN(40)))
		}
		words[i] = strings.ReplaceAll(w, "@", strconv.Itoa(r.IntN(1000)))
	}
	return words
}

// versionOf returns a server's version in the format of since.version.
func versionOf(t *testing.T, addr string) int {
	t.Helper()
	text, err := e2e.InfoOf(addr, "server", "redis_version")
	e2e.Must(t, err)
	parts := strings.Split(text, ".")
	major, _ := strconv.Atoi(parts[0])
	minor, _ := strconv.Atoi(parts[1])
	if patch, _ := strconv.Atoi(parts[2]); major == 2 && minor == 8 && patch >= 9 {
		minor = 9
	}
	return major*100 + minor
}

// TestMoveInVersions replicates from other Redis versions while clients use all features of each.
func TestMoveInVersions(t *testing.T) {
	dir := os.Getenv(oldServersEnv)
	if dir == "" {
		t.Skip("no old servers: see " + oldServersEnv)
	}
	paths, err := filepath.Glob(filepath.Join(dir, "*", "redis-server"))
	e2e.Must(t, err)
	if len(paths) == 0 {
		t.Fatalf("nothing matches %s/*/redis-server", dir)
	}
	for _, path := range paths {
		t.Run(filepath.Base(filepath.Dir(path)), func(t *testing.T) { moveInFrom(t, path) })
	}
}

// TestMoveInEverything is like TestMoveInVersions, for the installed version.
func TestMoveInEverything(t *testing.T) {
	t.Parallel()
	moveInFrom(t, "")
}

func moveInFrom(t *testing.T, binary string) {
	o := startOldServer(t, binary)
	version := versionOf(t, o.addr)
	next := func(r *rand.Rand) []string { return wordsOf(r, version) }
	if version >= 700 {
		e2e.Text(t, o.addr, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('store', function(keys, args) return redis.call('SET', keys[1], args[1]) end)")
	}
	e2e.Text(t, o.addr, "SCRIPT", "LOAD", scripts["$sha"])
	e2e.Text(t, o.addr, "SET", "large", strings.Repeat("abcdefgh", 100000))
	e2e.Text(t, o.addr, "CONFIG", "SET", "repl-ping-slave-period", "1")
	if version >= 300 {
		e2e.Text(t, o.addr, "CONFIG", "SET", "repl-diskless-sync", "yes")
		e2e.Text(t, o.addr, "CONFIG", "SET", "repl-diskless-sync-delay", "1")
	}
	o.fill(20000, next)
	o.write(next)

	c := e2e.StartStandalone(t)
	addr := c.Addr(0)
	e2e.Text(t, addr, "SET", "own", "1")
	o.follow(addr)
	o.cut()
	o.follows(addr)
	e2e.Must(t, c.Kill(0))
	e2e.Must(t, c.Restart(0))
	o.follows(addr)
	if full, err := e2e.InfoOf(o.addr, "stats", "sync_full"); err != nil || full != "1" {
		t.Errorf("the old server has sent its whole state %s times: %v", full, err)
	}
	o.quiet()
	o.meet(addr)
	if n, err := e2e.InfoOf(addr, "replication", "quorate_follow_failed_commands"); err != nil || n != "0" {
		t.Errorf("%s commands failed here: %v", n, err)
	}
	e2e.Text(t, addr, "REPLICAOF", "NO", "ONE")
	compareValues(t, o.addr, addr)
	if version >= 700 {
		if a, b := e2e.Reply(t, o.addr, "FUNCTION", "LIST", "WITHCODE"), e2e.Reply(t, addr, "FUNCTION", "LIST", "WITHCODE"); string(a.Raw) != string(b.Raw) {
			t.Errorf("the functions are %q here, %q there", b.Raw, a.Raw)
		}
	}
	t.Logf("version %d: %d writes", version, o.written.Load())
}

// compareValues reads all keys of two servers and fails for those that differ.
func compareValues(t *testing.T, there, here string) {
	t.Helper()
	for db := range 16 {
		a, b := valuesOf(t, there, db), valuesOf(t, here, db)
		failed := 0
		for _, key := range slices.Sorted(maps.Keys(merged(a, b))) {
			x, y := a[key], b[key]
			// Versions differ in how they encode and estimate a HyperLogLog.
			if strings.HasPrefix(key, "hll") && x.text != y.text {
				x.text, y.text = countHere(t, here, x.text), countHere(t, here, y.text)
			}
			if x.text == y.text && math.Abs(float64(x.ttl-y.ttl)) < 30000 && (x.ttl < 0) == (y.ttl < 0) {
				continue
			}
			if failed++; failed <= 5 {
				at := 0 // the offset of the first difference
				for at < min(len(x.text), len(y.text)) && x.text[at] == y.text[at] {
					at++
				}
				at = max(at-40, 0)
				t.Errorf("key %s in database %d from byte %d on: there %.200q for %d ms, here %.200q for %d ms", key, db, at, x.text[at:], x.ttl, y.text[at:], y.ttl)
			}
		}
		if failed > 5 {
			t.Errorf("%d of %d keys in database %d differ", failed, len(a), db)
		}
		if len(a) > 0 {
			t.Logf("database %d: %d keys", db, len(a))
		}
	}
}

// countHere returns Quorate's cardinality estimate for a HyperLogLog.
func countHere(t *testing.T, here, value string) string {
	t.Helper()
	e2e.Text(t, here, "SET", "counted", value)
	defer e2e.Text(t, here, "DEL", "counted")
	// With a single key, PFCOUNT would return the cached estimate.
	return string(e2e.Reply(t, here, "PFCOUNT", "counted", "counted").Raw)
}

func merged(a, b map[string]valueOf) map[string]valueOf {
	all := maps.Clone(a)
	maps.Copy(all, b)
	return all
}

// valueOf is a key's value in a form that doesn't depend on the version.
type valueOf struct {
	text string
	ttl  int64
}

func valuesOf(t *testing.T, addr string, db int) map[string]valueOf {
	t.Helper()
	conn, err := wire.Dial(context.Background(), addr, e2e.Timeout)
	e2e.Must(t, err)
	defer conn.Close()
	e2e.Do(t, conn, "SELECT", strconv.Itoa(db))
	all := map[string]valueOf{}
	for _, key := range e2e.Do(t, conn, "KEYS", "*").Strings() {
		ttl, _ := e2e.Do(t, conn, "PTTL", key).Int()
		if 0 <= ttl && ttl < 2000 || ttl == -2 {
			continue // The key is just expiring.
		}
		all[key] = valueOf{contentOf(t, conn, key), ttl}
	}
	return all
}

func contentOf(t *testing.T, conn *wire.Conn, key string) string {
	t.Helper()
	switch kind := string(e2e.Do(t, conn, "TYPE", key).Str); kind {
	case "string":
		return string(e2e.Do(t, conn, "GET", key).Str)
	case "list":
		return strings.Join(e2e.Do(t, conn, "LRANGE", key, "0", "-1").Strings(), " ")
	case "set":
		members := e2e.Do(t, conn, "SMEMBERS", key).Strings()
		slices.Sort(members)
		return strings.Join(members, " ")
	case "hash", "zset":
		command := []string{"HGETALL", key}
		if kind == "zset" {
			command = []string{"ZRANGE", key, "0", "-1", "WITHSCORES"}
		}
		words := e2e.Do(t, conn, command...).Strings()
		var pairs []string
		for i := 0; i+1 < len(words); i += 2 {
			value := words[i+1]
			if kind == "zset" {
				score, err := strconv.ParseFloat(value, 64)
				e2e.Must(t, err)
				value = strconv.FormatFloat(score, 'g', -1, 64)
			}
			pairs = append(pairs, words[i]+"="+value)
		}
		slices.Sort(pairs)
		return strings.Join(pairs, " ")
	case "stream":
		b := strings.Builder{}
		b.Write(e2e.Do(t, conn, "XRANGE", key, "-", "+").Raw)
		for _, g := range e2e.Do(t, conn, "XINFO", "GROUPS", key).Elems {
			// Redis does not replicate redelivery counts, or every consumer without entries.
			w := g.Elems // name, consumers, pending, last-delivered-id with their names
			fmt.Fprintf(&b, "\n%s has %s pending, last %s: ", w[1].Str, w[5].Raw, w[7].Str)
			for _, p := range e2e.Do(t, conn, "XPENDING", key, string(w[1].Str), "-", "+", "10000").Elems {
				fmt.Fprintf(&b, "%s %s,", p.Elems[0].Str, p.Elems[1].Str)
			}
		}
		return b.String()
	default:
		t.Fatalf("key %s is a %s", key, kind)
		return ""
	}
}
