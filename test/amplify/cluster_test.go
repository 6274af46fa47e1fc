package amplify

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/test/wire"
)

var (
	clusterTime = flag.Duration("amplify.time", 0, "how long TestLimitedCluster runs; 0 skips it")
	softLimit   = flag.Bool("amplify.soft", false, "let nodes survive above their limit, so that you can profile them")
)

// A request is a recipe that is valid for its command.
type request struct {
	command
	recipe
}

// TestLimitedCluster sends the generated requests, at random sizes, to three nodes that the kernel kills
// at 256 MiB. The values stay until the nodes are full, so that the free memory varies too. In the
// second half, a capture records all changes. At the end, the nodes must start again.
func TestLimitedCluster(t *testing.T) {
	if *clusterTime == 0 {
		t.Skip("needs -amplify.time")
	}
	seed, s := seeds.New(t), newShard()
	var choices [][]request // By command.
	for i, c := range commands() {
		var valid []request
		for _, r := range c.validRecipes(t, s, rand.New(rand.NewPCG(seed, uint64(i)))) {
			if !slices.Contains(r.build(c, smallScale), header) {
				valid = append(valid, request{c, r})
			}
		}
		if valid != nil && !strings.HasPrefix(c.name, "FLUSH") { // A flush would keep the nodes empty.
			choices = append(choices, valid)
		}
	}
	for _, shards := range []int{1, 4} {
		t.Run(fmt.Sprint("shards=", shards), func(t *testing.T) {
			t.Parallel()
			c := limitedCluster(t, shards)
			var clients sync.WaitGroup
			for node := range c.Len() {
				conn, err := wire.Dial(context.Background(), c.Addr(node), 2*time.Minute)
				if err != nil {
					t.Fatal(err)
				}
				defer conn.Close()
				cl := client{t: t, cluster: c, conn: conn, r: rand.New(rand.NewPCG(seed, uint64(10*shards+node)))}
				clients.Go(func() { cl.run(choices) })
			}
			clients.Wait()
			if !t.Failed() {
				restart(t, c)
			}
		})
	}
}

// restart kills all nodes, and checks that they start again within their limit.
func restart(t *testing.T, c *harness.Cluster) {
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	err := errors.Join(c.Kill(0), c.Kill(1), c.Kill(2), c.Restart(0), c.Restart(1), c.Restart(2))
	for ready := false; err == nil && !ready; {
		ready = c.WaitReady(ctx) == nil // It gives up before a long log is replayed.
		err = errors.Join(ctx.Err(), c.Node(0).Crashed(), c.Node(1).Crashed(), c.Node(2).Crashed())
	}
	if err != nil {
		t.Error("after a restart:", err)
	}
}

func limitedCluster(t *testing.T, shards int) *harness.Cluster {
	o := harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 3, Loopback: true, Dir: "/var/tmp",
		Args: []string{"--appendonly", "yes", "--quorate-initial-groups", fmt.Sprint(shards)}}
	if *softLimit {
		o.Args = append(o.Args, "--quorate-memory-limit", "256mb")
		return harness.New(t, o)
	}
	c, _ := harness.NewLimited(t, o, 256)
	return c
}

// A client sends requests to one node.
type client struct {
	t       *testing.T
	cluster *harness.Cluster
	conn    *wire.Conn
	r       *rand.Rand

	sent, refused int
}

func (c *client) run(choices [][]request) {
	const fullAfter = 5 // Consecutive requests that are refused.
	reported, full, captured := time.Now(), 0, false
	for began := time.Now(); time.Since(began) < *clusterTime && !c.t.Failed(); {
		if !captured && time.Since(began) > *clusterTime/2 {
			_, captured = c.send([]string{"CHANGES", "CREATE", "changes", "PREFIX", "k", "VALUES", "64kb", "KEEP", "16mb"})
		}
		if full++; c.try(oneOf(c.r, oneOf(c.r, choices))) {
			full = 0
		} else if full >= fullAfter {
			c.send([]string{"FLUSHALL"})
		}
		if time.Since(reported) > time.Minute || time.Since(began) >= *clusterTime {
			reported = time.Now()
			c.t.Logf("%d batches, of which %d got -OOM", c.sent, c.refused)
		}
	}
}

// largestRequest is above the size that a node accepts. Larger ones would only take longer to send.
const largestRequest = 64 << 20

// try creates the fixture of a request under a new key, and sends the request. It reports whether
// the fixture has fitted.
func (c *client) try(q request) bool {
	scale, old := largeScale/8<<c.r.IntN(7), q.recipe.name("k")
	key := fmt.Sprint(old, c.r.Uint32())
	rename := func(args []string) []string {
		for i, arg := range args {
			if arg == old || strings.HasPrefix(arg, old+":") {
				args[i] = key + arg[len(old):]
			}
		}
		return args
	}
	fill := q.fill(min(scale, 2*largeScale)) // Larger ones take too long to create.
	for _, args := range fill {
		rename(args)
	}
	if q.scripting {
		fill = prepare
	}
	for batch := range slices.Chunk(fill, 1000) {
		if _, fits := c.send(batch...); !fits {
			return false
		}
	}
	args := q.build(q.command, scale)
	for ; len(strings.Join(args, "")) > largestRequest; args = q.build(q.command, scale) {
		scale /= 2
	}
	rename(args)
	if i := slices.Index(args, payload); i >= 0 {
		dump, _ := c.send([]string{"DUMP", key})
		args[i] = string(dump.Str)
	}
	if q.blocks || c.r.IntN(4) == 0 {
		c.send([]string{"MULTI"}, args, args, []string{"EXEC"})
	} else {
		c.send(args)
	}
	return true
}

// unavailable matches the errors that are neither a result nor a refusal for lack of memory.
var unavailable = regexp.MustCompile(`^(EXECABORT .*: )?(LOADING|UNCERTAIN|TRYAGAIN|CLUSTERDOWN|MISCONF|ERR internal)`)

// send sends a batch, and returns the last reply, and whether none was -OOM.
func (c *client) send(batch ...[]string) (last wire.Reply, fits bool) {
	c.sent++
	for _, args := range batch {
		c.conn.Send(args...)
	}
	err, fits := c.conn.Flush(), true
	for i := 0; i < len(batch) && err == nil; i++ {
		if last, err = c.conn.Receive(); err == nil && last.IsError() && unavailable.Match(last.Str) {
			err = fmt.Errorf("%s", last.Str)
		}
		fits = fits && !(last.IsError() && strings.Contains(string(last.Str), "OOM "))
	}
	for node := range c.cluster.Len() {
		if crash := c.cluster.Node(node).Crashed(); crash != nil {
			err = crash
		}
	}
	if err != nil {
		c.t.Errorf("%s in a batch of %d: %v", brief(batch[min(1, len(batch)-1)]), len(batch), err)
	} else if !fits {
		c.refused++
	}
	return last, fits && err == nil
}
