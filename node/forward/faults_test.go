package forward

import (
	"crypto/sha1"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/seeds"
)

// TestFaultAtAnyMessage runs one client at a time, and begins one fault during its first few
// messages. Whole clusters rarely meet these instants. Each round must leave the nodes idle.
func TestFaultAtAnyMessage(t *testing.T) {
	for name, test := range map[string]struct {
		client func(*round)
		level  rules.Level
		rounds int
	}{
		"pipeline":         {(*round).pipeline, rules.Newest, 750},
		"watch":            {(*round).watch, rules.Newest, 300},
		"block":            {(*round).block, rules.Newest, 300},
		"track":            {(*round).track, rules.Newest, 450},
		"earlier pipeline": {(*round).pipeline, rules.AllKeysLock - 1, 300},
		"earlier watch":    {(*round).watch, rules.AllKeysLock - 1, 90},
	} {
		t.Run(name, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seeds.New(t), 0))
			withCluster(t, test.level, func(t *testing.T, c cluster) {
				for i := 0; i < seeds.Rounds(test.rounds) && !t.Failed(); i++ {
					r := &round{Rand: random, cluster: c, t: t, node: c[random.IntN(2)*(1+random.IntN(2))]}
					r.startFault()
					test.client(r)
					r.flush()
				}
			})
		})
	}
}

// TestRefusalOfAnyScriptRound pipelines cross-shard scripts, which need several rounds, and refuses
// each round in turn. The scripts of earlier rounds must keep their replies.
func TestRefusalOfAnyScriptRound(t *testing.T) {
	random := rand.New(rand.NewPCG(seeds.New(t), 0))
	withCluster(t, rules.Newest, func(t *testing.T, c cluster) {
		n := c[random.IntN(len(c))]
		run := n.fw.opt.Pipeline
		for _, script := range []string{declaredKeys, undeclaredKey} {
			for refused := 1; ; refused++ {
				calls := 0
				n.fw.opt.Pipeline = func(p *fsm.Pipeline) error {
					if calls++; calls == refused {
						return store.ErrOverloaded
					}
					p.Units = p.Units[:min(len(p.Units), 2)] // As when memory is low.
					return run(p)
				}
				r := &round{Rand: random, cluster: c, t: t, node: n, name: fmt.Sprint("refusal of round ", refused)}
				r.checkPipeline(append(slices.Repeat([]string{script}, 6), "RPUSH X @"))
				if r.flush(); calls < refused {
					if calls < 2 {
						r.errorf("%s needs only %d rounds", script, calls)
					}
					break
				}
			}
		}
	})
}

// TestLibraryChangeCompletes breaks the link to the second shard at each step of a FUNCTION LOAD. The client's
// node leads the first shard, so it can always complete the change.
func TestLibraryChangeCompletes(t *testing.T) {
	withCluster(t, rules.Newest, func(t *testing.T, c cluster) {
		n, second := c[1], c[2]
		for step := range 12 {
			r := &round{cluster: c, t: t, node: n, name: fmt.Sprint("reset at step ", step)}
			r.fault.Go(func() {
				time.Sleep(time.Duration(step)*latency + latency/2)
				n.net.Reset(n.name, second.name)
			})
			if got := n.send(parse(loadLibrary))[0]; got != "$1 l" {
				r.errorf("FUNCTION LOAD replies %s", got)
			}
			if got := r.afterFault(second, "FCALL f 1 a"); got != ":1" {
				r.errorf("at the second shard, FCALL replies %s", got)
			}
			r.flush()
		}
	})
}

// round is one client and one fault.
type round struct {
	*rand.Rand
	cluster
	t    *testing.T
	node *member // The client's.

	fault sync.WaitGroup
	name  string // Describes the fault.
	over  bool   // The nodes have recovered from the fault.
	brief bool   // The client must not notice the fault.

	blind bool // The node briefly knows no primary. Batches under the lock on all keys are not retried.
	stale bool // The node has a wrong slot map, so it may watch or track a key at the wrong shard.
}

func (r *round) errorf(format string, args ...any) {
	r.t.Helper()
	r.t.Errorf("client of node %s, %s: %s", r.node.name, r.name, fmt.Sprintf(format, args...))
}

// instant returns a time within the first few messages, which is often short.
func (r *round) instant() time.Duration {
	return time.Duration(r.IntN(2<<r.IntN(5)))*latency + latency/2
}

// key returns a key of a random shard.
func (r *round) key(name string) string { return []string{"{a}", "{b}"}[r.IntN(2)] + name }

func (r *round) startFault() {
	n, other := r.node, r.cluster[1+r.IntN(2)]
	if other == n {
		other = r.cluster[3-slices.Index(r.cluster, n)]
	}
	after, length := r.instant(), time.Duration(r.Int64N(int64(time.Second)))
	var begin, end func()
	kind := r.IntN(6)
	if !n.m.Level.Has(rules.AllKeysLock) {
		kind = 3 // At these levels, a failure can leave a transaction half done.
	}
	switch r.brief = true; kind {
	case 0:
		r.blind = true
		r.name, begin, end = "no known primary", func() { n.blind.Store(true) }, func() { n.blind.Store(false) }
	case 1:
		r.stale = true
		stale := n.m.Clone()
		slices.Reverse(stale.Slots[:])
		n.staleMap.Store(stale)
		r.name, begin, end = "stale slot map", func() {}, func() { n.staleMap.Store(nil) }
	case 2:
		r.brief, length = false, 8*length
		fallthrough
	case 3:
		from, to := n.name, other.name
		if r.IntN(2) == 0 {
			from, to = to, from
		}
		length /= 2
		r.name, begin, end = "cut from "+from+" to "+to, func() { n.net.Cut(from, to) }, func() { n.net.Heal(from, to) }
	default:
		r.brief, length = false, 0
		r.name, begin, end = "reset to "+other.name, func() { n.net.Reset(n.name, other.name) }, func() {}
	}
	r.name += fmt.Sprintf(" after %v for %v", after, length)
	r.fault.Go(func() {
		time.Sleep(after)
		begin()
		time.Sleep(length)
		end()
	})
}

// afterFault runs a command once the nodes are idle again. No lock may be left to delay it.
func (r *round) afterFault(n *member, line string) string {
	if !r.over {
		r.fault.Wait()
		time.Sleep(time.Second) // Connections can be dialed again.
		r.awaitIdle()
		r.over = true
	}
	began := time.Now()
	reply := n.send(parse(line))[0]
	if took := time.Since(began); took > time.Second {
		r.errorf("afterwards, %s takes %v", line, took)
	}
	return reply
}

// flush removes all keys, scripts and functions after the fault.
func (r *round) flush() {
	for _, line := range []string{"FLUSHALL", "SCRIPT FLUSH", "FUNCTION FLUSH"} {
		if got := r.afterFault(r.cluster[1], line); got != r.unsharded(parse(line)) {
			r.errorf("afterwards, %s replies %s", line, got)
		}
	}
}

// list returns the elements of a list after the fault.
func (r *round) list(key string) (elements []string) {
	words := strings.Fields(r.afterFault(r.primaryOf(key), "LRANGE "+key+" 0 -1"))
	if words[0][0] != '*' {
		r.errorf("LRANGE replies %q", words)
	}
	for i := 2; i < len(words); i += 2 {
		elements = append(elements, words[i])
	}
	return elements
}

// operations covers each way to route an operation. One that has a @ appends its number to each of
// the lists X and Y that it mentions. They are in different shards.
var operations = []string{
	"RPUSH X @",
	"RPUSH Y @",
	"RPUSH X @; RPUSH Y @",
	"RPUSH X @; SELECT 0; DBSIZE; KEYS *list",
	"RPUSH X @; SCAN 0 MATCH *list COUNT 100; RPUSH Y @",
	"RPUSH Y @; FLUSHDB",
	"RPUSH X @; SWAPDB 0 1; DBSIZE; LLEN X; SWAPDB 0 1",
	"RPUSH X @; SCRIPT LOAD return; SCRIPT EXISTS " + digest,
	"EVAL redis.call('rpush',KEYS[1],ARGV[1]) 1 X @",
	declaredKeys, undeclaredKey,
	"EVAL redis.call('rpush',KEYS[1],ARGV[1])return_redis.call('keys','*list') 1 Y @",
	"EVAL return_type(redis.call('randomkey')) 0",
	"EVAL redis.call('rpush',KEYS[1],ARGV[1])redis.call('select',1)redis.call('flushdb') 1 X @",
	"EXISTS X Y", "LLEN X", "INCRBY Xn nan", "DBSIZE", "KEYS *list", "SCAN 0 MATCH *list COUNT 100", "SCAN nan",
	"MSET Xn 1 Yn 2", "MGET Xn Yn",
	"SCRIPT LOAD return", "SCRIPT EXISTS " + digest, "EVALSHA " + digest + " 1 X", "SCRIPT FLUSH", "SCRIPT KILL",
	loadLibrary, "FCALL f 1 X", "FUNCTION FLUSH",
}

// loadLibrary defines the function f, which returns 1.
const loadLibrary = `FUNCTION LOAD #!lua_name=l\redis.register__function('f',function()return_1_end)`

// These operations are scripts that write to both shards.
const (
	declaredKeys  = "EVAL return{redis.call('rpush',KEYS[1],ARGV[1]),redis.call('rpush',KEYS[2],ARGV[1])} 2 X Y @"
	undeclaredKey = "EVAL return{redis.call('rpush',KEYS[1],ARGV[1]),redis.call('rpush',ARGV[2],ARGV[1])} 1 X @ Y"
)

var digest = fmt.Sprintf("%x", sha1.Sum([]byte("return")))

// pipeline runs a few random operations.
func (r *round) pipeline() {
	lines := make([]string, 1+r.IntN(5))
	for i := range lines {
		if lines[i] = operations[r.IntN(len(operations))]; i > 0 && r.IntN(2) == 0 {
			lines[i] = lines[i-1]
		}
		if strings.Contains(lines[i], "SWAPDB") && !r.node.m.Level.Has(rules.AllKeysLock) {
			lines[i] = "DBSIZE" // The cluster has no Options.Swap.
		}
	}
	r.checkPipeline(lines)
}

// checkPipeline requires that each write takes effect as its reply says, atomically, at most once,
// and in order. After a brief fault, the replies must be those of a server with one shard.
func (r *round) checkPipeline(lines []string) {
	keys := []string{"{a}list", "{b}list"}
	if r.IntN(2) == 0 {
		slices.Reverse(keys)
	}
	var ops []fsm.Op
	var want []string
	for i := range lines {
		op := func() fsm.Op {
			op := parse(strings.NewReplacer(" X", " "+keys[0], " Y", " "+keys[1], "@", fmt.Sprint(i)).Replace(lines[i]))
			if strings.HasSuffix(lines[i], "FLUSHDB") {
				op.Tx[len(op.Tx)-1].DB = 1 // Spare the lists.
			}
			return op
		}
		ops, want = append(ops, op()), append(want, r.unsharded(op()))
	}
	replies := r.node.send(ops...)
	lists := map[string][]string{" X": r.list(keys[0]), " Y": r.list(keys[1])}
	unordered := strings.NewReplacer("{a}", "", "{b}", "")
	for i, line := range lines {
		failed, uncertain := replies[i][0] == '-', strings.Contains(replies[i], store.ErrUncertain.Error())
		ok, effects := !r.brief || unordered.Replace(replies[i]) == unordered.Replace(want[i]), map[bool]bool{}
		for name, list := range lists {
			at := slices.Index(list, fmt.Sprint(i))
			if strings.Contains(line, name) && strings.Contains(line, "@") {
				effects[at >= 0] = true
			}
			if at >= 0 { // No later operation comes first, unless this one was uncertain.
				ok = ok && !slices.Contains(list[at+1:], list[at]) && (uncertain || slices.Max(list[:at+1]) == list[at])
			}
		}
		if !ok || len(effects) > 1 || effects[failed] && !uncertain {
			r.errorf("operation %d of %q: got %q, want %q; the lists are %q", i, lines, replies, want, lists)
		}
	}
}

// watch requires that a transaction never runs after a watched key has changed, and otherwise does.
func (r *round) watch() {
	w, s, keys := &fsm.Watch{}, r.node.fw.Sessions(), []string{r.key("1"), r.key("2")}
	changed := r.IntN(2 * len(keys))
	for i, key := range keys {
		if err := s.Watch(w, 0, [][]byte{[]byte(key)}); err != nil {
			if s.Unwatch(w); r.brief {
				r.errorf("WATCH: %v", err)
			}
			return
		}
		if i == changed && r.primaryOf(key).send(parse("SET " + key + " changed"))[0] != "+OK" {
			r.errorf("cannot change %s", key)
		}
	}
	list := r.key("list")
	tx := parse("RPUSH " + list + " x; " + []string{"LLEN " + list, "LLEN " + r.key("list"), "DBSIZE"}[r.IntN(3)])
	tx.Watch = w
	reply := r.node.send(tx)[0]
	s.Unwatch(w)
	ran, conflict := len(r.list(list)) > 0, changed < len(keys)
	undisturbed := r.brief && !r.stale && !(r.blind && tx.Tx[1].Cmd.Name == "DBSIZE")
	if ran && conflict || !ran && !conflict && undisturbed ||
		ran != strings.HasPrefix(reply, "*2 :1") && !strings.Contains(reply, store.ErrUncertain.Error()) {
		r.errorf("keys %q, number %d changed: EXEC replies %q; ran: %v", keys, changed, reply, ran)
	}
}

// block races an element against the end of a blocked command. The element must reach the client or
// stay in the list, unless the client is told that this is uncertain.
func (r *round) block() {
	key, pushAfter, leaveAfter := r.key("list"), r.instant(), r.instant()
	var pusher sync.WaitGroup
	defer pusher.Wait()
	pusher.Go(func() {
		time.Sleep(pushAfter)
		r.primaryOf(key).send(parse("RPUSH " + key + " job"))
	})
	u := unit("BLPOP", key, "0")
	u.Waiter = &fsm.Waiter{Wake: func() {}}
	err, leaves := r.node.fw.Sessions().Do(u), r.IntN(2) == 0
	reply := u.Reply.Buf
	if err == nil && len(reply) == 0 {
		if time.Sleep(leaveAfter); leaves {
			u.Waiter.End(fsm.Left)
		}
		poll.True(r.t, time.Minute, "the wait ends: "+r.name, u.Waiter.Ended)
		_, reply, err = u.Waiter.Result()
	}
	pusher.Wait()
	served, left := strings.Contains(string(reply), "job"), len(r.list(key))
	if served && left > 0 || !served && left == 0 && err != store.ErrUncertain || r.brief && (err != nil || !served && !leaves) {
		r.errorf("BLPOP replies %q, %v; %d elements are left", reply, err, left)
	}
}

// track requires that a cached key is invalidated before a write to it is acknowledged. The client
// either reads the key, or relies on the subscription alone, as with BCAST.
func (r *round) track() {
	n, key := r.node, r.key(cachedKey)
	var ended atomic.Bool
	defer ended.Store(true)
	if err := n.fw.Servers().Subscribe(func() bool { return !ended.Load() }); err != nil {
		if r.brief {
			r.errorf("cannot subscribe: %v", err)
		}
		return
	}
	for range 3 {
		if read := parse("GET " + key); r.IntN(2) == 0 {
			read.Before = func() { n.cached.Store(true) }
			if reply := n.send(read)[0]; r.brief && (reply[0] == '-' || !n.cached.Load() && !r.stale) {
				r.errorf("GET replies %s; tracked: %v", reply, n.cached.Load())
			}
		} else {
			n.cached.Store(true)
		}
		if reply := r.primaryOf(key).send(parse("INCR " + key))[0]; reply[0] != ':' || n.cached.Load() {
			r.errorf("INCR %s replies %s; still cached: %v", key, reply, n.cached.Load())
		}
		if !r.brief {
			return // After an invalidation of all keys, the subscription may be gone.
		}
	}
}
