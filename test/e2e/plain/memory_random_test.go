package plain

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/test/wire"
)

var memorySteps = flag.Int("memory.steps", 0, "steps of TestMemoryLimitAtRandom in each topology; by default, a few on four shards")

// A memoryType has the commands for one type of value. In them, KEY and OTHER are keys of that type,
// SEQ is a new number, and TEXT is 200 bytes. The part after "|" is repeated for about 0.5 MB.
type memoryType struct {
	name, create, grow string
	uses               []string
}

// decodingScript allocates about 10 MB.
const decodingScript = "EVAL return#cjson.decode('['..('[1,2],'):rep(60000)..'1]') 0"

var memoryTypes = []memoryType{
	{"string", "", "APPEND KEY |TEXT", []string{"GET KEY", "SETRANGE KEY 5 x", "BITOP NOT OTHER KEY", "GETEX KEY EX 9999", "MGET KEY OTHER"}},
	{"list", "", "RPUSH KEY| m TEXT", []string{"LREM KEY 0 m", "LRANGE KEY 0 -1", "SORT KEY ALPHA STORE OTHER", "LPOP KEY 99999", "LMOVE KEY OTHER LEFT LEFT"}},
	{"hash", "", "HSET KEY| SEQ TEXT", []string{"HGETALL KEY", "HSCAN KEY 0 COUNT 999999", "HRANDFIELD KEY 99999 WITHVALUES", "HSETEX KEY EX 9999 FIELDS 1 f v"}},
	{"set", "", "SADD KEY| SEQTEXT", []string{"SMEMBERS KEY", "SSCAN KEY 0 COUNT 999999", "SINTER KEY KEY", "SPOP KEY 9999", "SUNIONSTORE OTHER KEY OTHER", "SDIFF KEY OTHER"}},
	{"zset", "", "ZADD KEY| SEQ SEQTEXT", []string{"ZRANGE KEY 0 -1", "ZSCAN KEY 0 COUNT 999999", "ZREMRANGEBYRANK KEY 9 9999", "ZUNIONSTORE OTHER 2 KEY OTHER", "ZRANGESTORE OTHER KEY 0 -1"}},
	{"stream", "XGROUP CREATE KEY g 0 MKSTREAM", "XADD KEY *| f TEXT", []string{"XRANGE KEY - +", "XREADGROUP GROUP g c STREAMS KEY >", "XTRIM KEY MAXLEN 9"}},
	{"json", "JSON.SET KEY $ [] NX", `JSON.ARRAPPEND KEY $| {"n":1,"t":"SEQTEXT"}`, []string{"JSON.GET KEY", "JSON.NUMINCRBY KEY $[*].n 1", `JSON.SET KEY $[*].t "TEXT"`, "JSON.GET KEY $..t"}},
	{"filter", "BF.RESERVE KEY 0.000001 500000", "BF.MADD KEY| SEQTEXT", []string{"BF.SCANDUMP KEY 1", "BF.RESERVE KEY:SEQ 0.01 9000000", "BF.RESERVE KEY:SEQ 0.01 2000000"}},
	{"ranking", "", "ZADD KEY| SEQ SEQ", []string{"ZREMRANGEBYRANK KEY 9 -9", "ZPOPMIN KEY 999999", "ONCE SEQ ZPOPMAX KEY 9999"}},
	{"scripts", "", "SCRIPT LOAD return'SEQ'--|TEXT", []string{"EVAL return'SEQTEXT' 0", "SCRIPT LOAD |a={SEQ,{},{}}"}},
	{"keys", "", "MSET| {KEY}SEQ TEXT", []string{"KEYS *", "RANDOMKEY", "SCAN 0 COUNT 999999"}},
}

var (
	anyTypeUses = []string{"COPY KEY OTHER REPLACE", "RENAME KEY OTHER", "DUMP KEY", "UNLINK KEY", "EXPIRE KEY 9999", decodingScript}
	// backgroundWork continues while later commands run.
	backgroundWork = []string{"BGSAVE", "BGREWRITEAOF", "FT.CREATE i ON JSON SCHEMA $[*].t AS t TAG", "FT.DROPINDEX i"}
)

// memoryClient sends random commands to nodes with a memory limit.
type memoryClient struct {
	limitedNode
	conn   *wire.Conn
	r      *rand.Rand
	types  []memoryType
	keys   int // For each type.
	number int
}

// TestMemoryLimitAtRandom fills nodes with values of random types and sizes, and then uses those in
// every way. A node may refuse any command, but it must survive, and start again with all its keys.
// For a longer search, set QUORATE_SEED=new, -memory.steps=30 and -count.
func TestMemoryLimitAtRandom(t *testing.T) {
	for name, shape := range map[string]struct {
		nodes  int
		shards []int
	}{"standalone": {1, nil}, "replicas": {3, nil}, "shards": {1, []int{4}}, "resharding": {1, []int{2, 4, 1}}} {
		if *memorySteps == 0 && name != "shards" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			c := &memoryClient{r: rand.New(rand.NewPCG(seeds.New(t), 0)), limitedNode: startLimitedNodes(t, shape.nodes)}
			c.conn, c.keys = e2e.DialNode(t, c.Cluster, c.r.IntN(shape.nodes)), oneOf(c.r, []int{2, 8, 60})
			c.types = []memoryType{oneOf(c.r, memoryTypes), oneOf(c.r, memoryTypes)}
			if len(shape.shards) > 0 {
				e2e.Must(t, c.Divide(t.Context(), shape.shards[0]))
			}
			c.grow(oneOf(c.r, []int{200, 300, 500}))
			for range cmp.Or(*memorySteps, 8) {
				if len(shape.shards) > 1 && c.r.IntN(10) == 0 {
					c.run("alone", 1, fmt.Sprint("CLUSTER MIGRATION SHARDS ", oneOf(c.r, shape.shards)), "")
				}
				c.step()
			}
			size := e2e.Text(t, c.Addr(0), "DBSIZE")
			c.restart()
			c.await("DBSIZE", size)
		})
	}
}

// TestMemoryLimitWithParallelShards makes all shards of a full node allocate at the same time, each
// too little to be refused.
func TestMemoryLimitWithParallelShards(t *testing.T) {
	c := &memoryClient{r: rand.New(rand.NewPCG(seeds.New(t), 0)), limitedNode: startLimitedNodes(t, 1), keys: 60}
	c.conn = e2e.DialNode(t, c.Cluster, 0)
	c.types = slices.DeleteFunc(slices.Clone(memoryTypes), func(k memoryType) bool { return k.name != "json" && k.name != "keys" })
	e2e.Must(t, c.Divide(t.Context(), 4))
	c.grow(500)
	c.run("alone", 120, "JSON.NUMINCRBY KEY $[*].n 1", "json")
	c.grow(40)
	c.run("EVAL", 20, "SCAN 0 COUNT 999999", "keys")
}

// TestMemoryLimitIsSharedByShards reserves filters in all shards at once, with primaries on all nodes.
func TestMemoryLimitIsSharedByShards(t *testing.T) {
	n := startLimitedNodes(t, 3)
	e2e.Must(t, n.Divide(t.Context(), 4))
	if refused := n.pipeline(99, "SETBIT bitmap 480000{i} 1"); refused > 0 {
		t.Errorf("%d writes to one bitmap were refused", refused)
	}
	n.pipeline(1, "SETRANGE large 35000000 x")
	n.pipeline(6, "BITOP NOT copy{i} large")
	for _, capacity := range []string{"2000000", "6000000", "70000000"} {
		if refused := n.pipeline(400, "BF.RESERVE f{i} 0.01 "+capacity); refused == 0 {
			t.Errorf("no filter for %s items was refused", capacity)
		}
		e2e.Text(t, n.Addr(0), "FLUSHALL")
		n.await("BF.RESERVE f 0.01 15000000", "OK")
	}
	var clients sync.WaitGroup
	for client := range 64 {
		clients.Go(func() { n.pipeline(500, fmt.Sprint("SETRANGE ", client, ":{i} 14000 x")) })
	}
	clients.Wait()
	for i := range n.Len() {
		e2e.Must(t, n.Node(i).Crashed())
	}
}

// TestMemoryLimitBoundsWriteBacks has many clients copy a value to other shards at the same time.
func TestMemoryLimitBoundsWriteBacks(t *testing.T) {
	n := startLimitedNodes(t, 3)
	e2e.Must(t, n.Divide(t.Context(), 4))
	value := make([]byte, 900_000)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(value) // It never fails.
	for _, command := range []string{"COPY a ", "EVAL redis.call('COPY',unpack(KEYS)) 2 a "} {
		e2e.Text(t, n.Addr(0), "FLUSHALL")
		n.await("BF.RESERVE f 0.01 9000000", "OK")
		e2e.Text(t, n.Addr(0), "SET", "a", string(value))
		var clients sync.WaitGroup
		for client := range 128 {
			clients.Go(func() { n.pipeline(2, fmt.Sprint(command, client, ":{i}")) })
		}
		clients.Wait()
		for i := range n.Len() {
			e2e.Must(t, n.Node(i).Crashed())
		}
	}
}

// TestMemoryLimitAdmitsUnions combines rankings of the same 100,000 players from several shards.
func TestMemoryLimitAdmitsUnions(t *testing.T) {
	n := startLimitedNodes(t, 3)
	e2e.Must(t, n.Divide(t.Context(), 4))
	var players strings.Builder
	for i := range 1000 {
		fmt.Fprint(&players, " 1 {i}:", i)
	}
	for _, key := range []string{"a", "b", "c"} {
		n.pipeline(100, "ZADD "+key+players.String())
	}
	for _, key := range []string{"d", "e", "f", "g"} {
		n.await("ZUNIONSTORE "+key+" 3 a b c", "100000")
		e2e.Text(t, n.Addr(0), "DEL", key)
	}
}

// TestMemoryLimitBoundsScripts sends more distinct scripts than fit into the node.
func TestMemoryLimitBoundsScripts(t *testing.T) {
	n, script := startLimitedNodes(t, 1), "return'{i}'--"+strings.Repeat("x", 500_000)
	if refused := n.pipeline(600, "EVAL "+script+" 0"); refused > 0 {
		t.Errorf("%d scripts were refused", refused)
	}
	n.await("SCRIPT LOAD return", "63143b6f8007b98c53ca2149822777b3566f9241")
	n.restart()
	n.await("SET k v", "OK")
}

// TestMemoryLimitBoundsLuaValues has many clients allocate in scripts, and call a library with a large table.
func TestMemoryLimitBoundsLuaValues(t *testing.T) {
	n := startLimitedNodes(t, 1)
	load := func(entries string) string {
		reply, err := e2e.Ask(n.Addr(0), "FUNCTION", "LOAD", "#!lua name=l\nlocal t = {} for i = 1, "+entries+
			" do t[i] = {i, 'a' .. i} end redis.register_function('f', function() return t[7][2] end)")
		return fmt.Sprint(string(reply.Str), err)
	}
	if huge, large := load("3000000"), load("50000"); !strings.Contains(huge, "OOM") || large != "l<nil>" {
		t.Fatalf("FUNCTION LOAD: %s, %s", huge, large)
	}
	var clients sync.WaitGroup
	for range 50 {
		clients.Go(func() {
			if refused := n.pipeline(2, decodingScript) + n.pipeline(200, "FCALL f 0"); refused > 0 {
				t.Errorf("%d calls were refused", refused)
			}
		})
	}
	clients.Wait()
	n.restart()
	n.await("FCALL f 0", "a7")
}

// TestMemoryLimitWithDryRuns has many scripts allocate while they follow undeclared keys, beside one that
// must know all its keys before it flushes.
func TestMemoryLimitWithDryRuns(t *testing.T) {
	n := startLimitedNodes(t, 1)
	e2e.Must(t, n.Divide(t.Context(), 4))
	const allocate = "local t = string.rep('x', 8e6) "
	e2e.Text(t, n.Addr(0), "EVAL", "for i = 1, 100 do redis.call('SET', i, i + 1) end return 1", "0")
	var clients sync.WaitGroup
	for i := range 30 {
		script := allocate + "local k = 1 for i = 1, 100 do k = redis.call('GET', k) end return k .. t:sub(1, 1)"
		if i == 20 {
			script = "redis.call('SELECT', 1) redis.call('FLUSHDB') " + allocate + "for i = 1, 100 do redis.call('SET', i, i) end return '101x'"
		}
		clients.Go(func() {
			if reply, err := wire.Once(t.Context(), n.Addr(0), time.Minute, "EVAL", script, "0"); string(reply.Str) != "101x" {
				t.Errorf("client %d: %s, %v", i, reply.Str, err)
			}
		})
	}
	clients.Wait()
}

// TestMemoryLimitWithShrinkingValues drains the lists of a full node in a scattered order.
func TestMemoryLimitWithShrinkingValues(t *testing.T) {
	n := startLimitedNodes(t, 1)
	n.pipeline(170_000, "RPUSH {i}"+strings.Repeat(" "+strings.Repeat("x", 100), 10))
	const pop = "for i = ARGV[1] * 1000, ARGV[1] * 1000 + 999 do redis.call('LPOP', i * 7919 % 170000, 3) end return 1"
	for i := range 2 * 170 {
		e2e.Text(t, n.Addr(0), "EVAL", pop, "0", strconv.Itoa(i))
	}
	e2e.Must(t, n.Node(0).Crashed())
}

func oneOf[T any](r *rand.Rand, all []T) T { return all[r.IntN(len(all))] }

// grow sends at most count commands that add data, and stops when several have been refused.
func (c *memoryClient) grow(count int) {
	c.t.Logf("grow %d times: %d keys each of %s and %s", count, c.keys, c.types[0].name, c.types[1].name)
	steps := c.r // The number of refusals must not change the later steps of a seed.
	c.r = rand.New(rand.NewPCG(steps.Uint64(), 0))
	defer func() { c.r = steps }()
	for refused := 0; count > 0 && refused < 5; count-- {
		kind := oneOf(c.r, c.types)
		key := c.key(kind.name)
		if kind.create != "" {
			c.exchange(c.expand(kind.create, key, ""))
		}
		if reply := c.exchange(c.expand(kind.grow, key, "")); strings.HasPrefix(reply, "OOM") {
			refused++
		} else if strings.HasPrefix(reply, "ERR wrong") || strings.HasPrefix(reply, "ERR syntax") {
			c.t.Fatalf("%s: %s", kind.grow, reply)
		}
	}
}

func (c *memoryClient) step() {
	kind := oneOf(c.r, c.types)
	form, count := oneOf(c.r, []string{"alone", "alone", "MULTI", "EVAL", "MULTI EVAL", "MULTI RENAME"}), oneOf(c.r, []int{1, 1, 4, 20, 2 * c.keys})
	switch c.r.IntN(8) {
	case 0:
		c.grow(40)
	case 1:
		c.run(form, count, oneOf(c.r, anyTypeUses), kind.name)
	case 4:
		c.crowd(form, oneOf(c.r, slices.Concat(kind.uses, anyTypeUses)), kind.name)
	case 2, 3:
		c.run("alone", 1, oneOf(c.r, backgroundWork), "")
		fallthrough
	default:
		c.run(form, count, oneOf(c.r, kind.uses), kind.name)
	}
}

// crowd has many clients send the same command at once, each for other random keys.
func (c *memoryClient) crowd(form, command, prefix string) {
	var clients sync.WaitGroup
	for i := range 48 {
		other := *c
		other.conn, other.r = e2e.DialNode(c.t, c.Cluster, i%c.Len()), rand.New(rand.NewPCG(c.r.Uint64(), 0))
		clients.Go(func() { other.run(form, 1, command, prefix) })
	}
	clients.Wait()
}

func (c *memoryClient) key(prefix string) string { return prefix + strconv.Itoa(c.r.IntN(c.keys)) }

// expand returns the arguments of a command of a memoryType.
func (c *memoryClient) expand(command, key, other string) []string {
	command = strings.NewReplacer("KEYS", "KEYS", "RANDOMKEY", "RANDOMKEY", "KEY", key, "OTHER", other, "TEXT", strings.Repeat("x", 200)).Replace(command)
	head, repeated, _ := strings.Cut(command, "|")
	var text strings.Builder
	for part := head; part != "" && text.Len() < 500_000; part = repeated {
		c.number++
		text.WriteString(strings.ReplaceAll(part, "SEQ", strconv.Itoa(c.number)))
	}
	return strings.Fields(text.String())
}

// run sends a command for count random keys: in a pipeline or a transaction, and optionally each in
// a script or after a RENAME.
func (c *memoryClient) run(form string, count int, command, prefix string) {
	c.t.Logf("%d times, %s: %s (%s)", count, form, command, prefix)
	var all [][]string
	for range count {
		key, other := c.key(prefix), c.key(prefix)
		args := c.expand(command, key, other)
		if strings.HasSuffix(form, "RENAME") {
			all = append(all, []string{"RENAME", c.key(prefix), key})
		} else if strings.HasSuffix(form, "EVAL") {
			args = append([]string{"EVAL", "redis.call(unpack(ARGV))", "2", key, other}, args...)
		}
		all = append(all, args)
	}
	if strings.HasPrefix(form, "MULTI") {
		all = append(append([][]string{{"MULTI"}}, all...), []string{"EXEC"})
	}
	if reply := c.exchange(all...); reply != "" {
		c.t.Logf("  %.100s", reply)
	}
}

// exchange sends a pipeline, and returns its last error reply. It requires that all nodes survive.
func (c *memoryClient) exchange(commands ...[]string) (refusal string) {
	for _, args := range commands {
		c.conn.Send(args...)
	}
	err := c.conn.Flush()
	for i := 0; i < len(commands) && err == nil; i++ {
		var reply wire.Reply
		if reply, err = c.conn.Receive(); reply.IsError() {
			refusal = string(reply.Str)
		}
	}
	if err != nil { // A node may disconnect a client whose replies do not fit.
		c.t.Log(err)
		_, err = e2e.Ask(c.Addr(0), "PING")
		e2e.Must(c.t, err)
		c.conn = e2e.DialNode(c.t, c.Cluster, 0)
	}
	for i := range c.Len() {
		e2e.Must(c.t, c.Node(i).Crashed())
	}
	return refusal
}
