package conversation

import (
	"crypto/sha1"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// script is Lua code that programs call through EVAL and its variants, or as a function.
type script struct {
	body     string
	readOnly bool
}

// scripts are indexed by name. Keys that come from ARGV or from stored data are undeclared. No
// script returns the reply of PUBLISH or SPUBLISH, which is documented to be 0 in scripts.
var scripts = map[string]script{
	"put":  {body: `return redis.call('SET', KEYS[1], ARGV[1], 'GET')`},
	"get":  {body: `return redis.call('GET', KEYS[1])`, readOnly: true},
	"peek": {body: `return {redis.call('GET', KEYS[1]), redis.call('GET', ARGV[1])}`, readOnly: true},
	"move": {body: `return redis.call('LMOVE', KEYS[1], KEYS[2], 'LEFT', 'RIGHT')`},
	"count": {body: `local n = redis.call('HINCRBY', ARGV[1], 'n', 1)
		return {n, redis.call('APPEND', KEYS[1], ARGV[2])}`},
	"enqueue": {body: `redis.call('HSET', 'job:' .. ARGV[1], 'state', 'new')
		return redis.call('RPUSH', KEYS[1], ARGV[1])`},
	"dequeue": {body: `local id = redis.call('LPOP', KEYS[1])
		if not id then return false end
		return {id, redis.call('DEL', 'job:' .. id), redis.call('RPUSH', ARGV[1], id)}`},
	"fail": {body: `redis.call('APPEND', KEYS[1], ARGV[2]) redis.call('APPEND', ARGV[1], ARGV[2])
		return redis.error_reply('FAILED after writing')`},
	"announce": {body: `local n = redis.call('RPUSH', KEYS[1], ARGV[3])
		redis.call(ARGV[1], ARGV[2], ARGV[3]) return n`},
	"relay": {body: `local n = redis.call('RPUSH', KEYS[1], ARGV[3])
		redis.call(ARGV[1], ARGV[2], ARGV[3]) redis.call('HINCRBY', ARGV[4], 'n', 1) return n`},
	"admit": {body: `local t = redis.call('TIME')
		redis.call('ZADD', KEYS[1], 0, t[1] .. ':' .. t[2]) return redis.call('ZCARD', KEYS[1])`},
	"stamp": {body: `local t = redis.call('TIME')
		return redis.call('RPUSH', KEYS[1], t[1] .. string.format('%06d', t[2]))`},
	"sum": {body: `local sum = 0
		for _, id in ipairs(redis.call('LRANGE', KEYS[1], 0, -1)) do
			sum = sum + (redis.call('GET', 'item:' .. id) or 0)
		end
		return sum`, readOnly: true},
	"walk": {body: `local id, n = redis.call('LINDEX', KEYS[1], 0), 0
		while id do n = n + 1 id = redis.call('GET', 'item:' .. id) end
		return n`, readOnly: true},
	"consume": {body: `local id, n = redis.call('LPOP', KEYS[1]), 0
		while id do n = n + 1 id = redis.call('GETDEL', 'item:' .. id) end
		return n`},
}

// scriptSource returns the source of a script. Each variant has its own digest, so a new variant
// is neither cached on any shard nor known to use certain keys.
func scriptSource(name string, variant int) string {
	if variant == 0 {
		return fmt.Sprintf("-- %s\n%s", name, scripts[name].body)
	}
	return fmt.Sprintf("-- %s#%d\n%s", name, variant, scripts[name].body)
}

// scriptTitle returns the name and variant from a result of scriptSource.
func scriptTitle(source string) string {
	title, _, _ := strings.Cut(strings.TrimPrefix(source, "-- "), "\n")
	return title
}

// scriptName returns the name from a result of scriptSource.
func scriptName(source string) string {
	name, _, _ := strings.Cut(scriptTitle(source), "#")
	return name
}

// digest returns the name under which EVALSHA finds a script.
func digest(source string) string { return fmt.Sprintf("%x", sha1.Sum([]byte(source))) }

// library returns the source of a function library that contains every script.
func library() string {
	var b strings.Builder
	b.WriteString("#!lua name=conversation\n")
	for _, name := range slices.Sorted(maps.Keys(scripts)) {
		flags := ""
		if scripts[name].readOnly {
			flags = "'no-writes'"
		}
		fmt.Fprintf(&b, "redis.register_function{function_name='%s', flags={%s},\n", name, flags)
		fmt.Fprintf(&b, "callback=function(KEYS, ARGV) %s end}\n", scripts[name].body)
	}
	return b.String()
}
