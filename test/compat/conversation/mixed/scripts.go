package mixed

import (
	"crypto/sha1"
	"fmt"
	"strings"
)

// scriptBody runs the commands in ARGV, each preceded by its number of words, and returns their
// replies. Reports call it <run>, or <run-undeclared> if it uses keys that the call does not
// declare. "KEEP key x" stores the replies so far, so that the replicas differ if any of them did.
// An argument that starts with "<" is reversed, so that the server cannot find a key among the
// arguments.
const scriptBody = `local out, at = {}, 1
for i, word in ipairs(ARGV) do
  if word:byte() == 60 then ARGV[i] = word:sub(2):reverse() end
end
while at <= #ARGV do
  local n = tonumber(ARGV[at])
  if ARGV[at + 1] == 'KEEP' then ARGV[at + 1], ARGV[at + 3] = 'SET', cjson.encode(out) end
  out[#out + 1] = redis.pcall(unpack(ARGV, at + 1, at + n))
  at = at + n + 1
end
return out`

var scriptDigest = fmt.Sprintf("%x", sha1.Sum([]byte(scriptBody)))

// library has scriptBody as the functions run and run_ro. As in Redis, they need a flag to use
// several slots in a cluster.
const library = "#!lua name=mixed\nlocal function run(KEYS, ARGV) " + scriptBody + ` end
redis.register_function{function_name='run', callback=run, flags={'allow-cross-slot-keys'}}
redis.register_function{function_name='run_ro', callback=run, flags={'no-writes', 'allow-cross-slot-keys'}}`

// forgeryBody appends to its key, reads undeclared keys, and returns ARGV[2] as an error or status.
const forgeryBody = `local r = redis.pcall('APPEND', KEYS[1], '!')
if type(r) == 'table' and (r.err:find('^NOREPLICAS') or r.err:find('^MISCONF') or r.err:find('^READONLY')) then return r end
for i = 3, #ARGV do redis.pcall('GET', ARGV[i]) end
return {[ARGV[1]] = ARGV[2]}`

// serverTexts are errors by which parts of the server steer each other. As data or as a script's
// own reply, they must have no such effect.
var serverTexts = []string{
	"TRYAGAIN The slot is changing its group",
	"NOSCRIPT No matching script. Please use EVAL.",
	"ERR This Redis command needs all shards",
	"OOM the process has no memory left for the reply",
}

// dumpBody returns the type and content of its key, and the expiry times of the key and its fields.
// An absolute time from a template is exact. A relative one depends on when the command ran, so its
// remaining time is rounded up to 10,000 seconds.
const dumpBody = `local key = KEYS[1]
local function expiry(at, left) return (at < 0 or at > 4e12) and at or math.ceil(left / 1e7) end
local kind = redis.call('TYPE', key).ok
local reads = {
  none = {'GET', key}, string = {'GET', key}, list = {'LRANGE', key, 0, -1}, set = {'SMEMBERS', key},
  hash = {'HGETALL', key}, zset = {'ZRANGE', key, 0, -1, 'WITHSCORES'}, stream = {'XRANGE', key, '-', '+'},
}
local content = redis.call(unpack(reads[kind] or {'DUMP', key}))
if kind == 'string' and content:sub(1, 4) == 'HYLL' then content = content:sub(17) end -- without its cache
if kind == 'set' or kind == 'hash' then table.sort(content) end
local groups = kind == 'stream' and redis.call('XINFO', 'GROUPS', key) or {}
for _, group in ipairs(groups) do group[12] = nil end -- the lag, in which Valkey counts trimmed entries
local times = {expiry(redis.call('PEXPIRETIME', key), redis.call('PTTL', key))}
if kind == 'hash' then
  local left = redis.call('HPTTL', key, 'FIELDS', 3, 'm0', 'm1', 'm2')
  for i, at in ipairs(redis.call('HPEXPIRETIME', key, 'FIELDS', 3, 'm0', 'm1', 'm2')) do
    times[i + 1] = expiry(at, left[i])
  end
end
return {kind, content, times, groups}`

// payload is the reply of Redis 7.0 to DUMP for the string "restored".
const payload = "\x00\x08restored\x0a\x00\xb5\x65\xb8\xd8\xd2\x6f\x0a\xf4"

// limitedUser lacks a few commands, so each replica must check the calls of its scripts.
const limitedUser = "limited"

// SetUp runs the commands of Features.Setup. With replicas, it first makes sure that they are
// replicas.
func (s *Server) SetUp(f Features) error {
	if s.Replicas {
		if err := s.promoteFirst(); err != nil {
			return err
		}
	}
	if s.Cluster { // Each primary has its own scripts.
		for _, addr := range s.Addrs() {
			if err := s.runAll(addr, f.loadScripts()); err != nil && !leadsNothing(err) {
				return err
			}
		}
		f.Cached = false
	}
	return s.runAll(s.addr(0), f.Setup())
}

// leadsNothing reports whether a cluster node has refused a command because it is no primary. A standby
// accepts scripts, but refuses functions as a replica does.
func leadsNothing(err error) bool {
	return strings.HasSuffix(err.Error(), "not the primary of any shard") || strings.Contains(err.Error(), "-READONLY")
}

func (s *Server) runAll(addr string, commands [][]string) error {
	for _, command := range commands {
		if _, err := s.Ask(addr, 0, command...); err != nil {
			return err
		}
	}
	return nil
}

func (f Features) loadScripts() [][]string {
	if !f.Cached {
		return nil
	}
	return [][]string{{"SCRIPT", "LOAD", scriptBody}, {"FUNCTION", "LOAD", "REPLACE", library}}
}

// Setup returns the commands that a server must run in database 0 before the programs and
// workloads.
func (f Features) Setup() [][]string {
	commands := append(f.loadScripts(), []string{"ACL", "SETUSER", limitedUser, "on", "nopass", "~*", "&*", "+@all", "-decr", "-lpushx", "-hlen", "-persist"})
	if f.Documents {
		commands = append(commands, documentSetup...)
	}
	for _, key := range f.counterKeys() {
		if f.Expiry {
			commands = append(commands, []string{"SET", key, "0", "PXAT", counterExpiry})
		}
	}
	return commands
}
