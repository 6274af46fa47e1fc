package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// count is the possible range of a counter that only one client changes. Its value is between sure
// and sure+unsure, because a command whose connection broke may have been executed.
type count struct{ sure, unsure int }

// learn records a value that was read, and reports whether it is in the possible range.
func (c *count) learn(value int) bool {
	if value < c.sure || value > c.sure+c.unsure {
		return false
	}
	c.unsure -= value - c.sure
	c.sure = value
	return true
}

// lifeClients increment and read counters while the cluster changes. Several use go-redis, and one
// uses redis-cli -c. Each key belongs to one client, which checks every reply.
type lifeClients struct {
	x      *clusterExercise
	client *redis.ClusterClient
	keys   []count // key:0, key:1 and so on, used by go-redis
	script []count // cli:0, cli:1 and so on, used by redis-cli
	curve  e2e.Chart
	stop   context.CancelFunc
	wg     sync.WaitGroup

	mu    sync.Mutex
	entry []int // the nodes that redis-cli connects to
	wrong []string
}

const lifeWriters = 4

// attempts counts how often a command may have been executed without a reply, because go-redis
// retries automatically.
type attempts struct{}

type attemptKey struct{}

func (attempts) DialHook(next redis.DialHook) redis.DialHook { return next }

func (attempts) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

func (attempts) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if unsure, ok := ctx.Value(attemptKey{}).(*int); ok && err != nil && !hadNoEffect(err) {
			*unsure++
		}
		return err
	}
}

// hadNoEffect reports whether an error says that the command had no effect.
func hadNoEffect(err error) bool {
	if reply, ok := errors.AsType[redis.Error](err); ok {
		return !strings.HasPrefix(reply.Error(), "UNCERTAIN")
	}
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// startLifeClients creates the keys and starts the clients, which run until finish is called.
func startLifeClients(x *clusterExercise, keys int) *lifeClients {
	x.t.Helper()
	ctx, cancel := context.WithCancel(x.t.Context())
	l := &lifeClients{x: x, keys: make([]count, keys), script: make([]count, 10), stop: cancel, entry: []int{0}}
	var addrs []string
	for _, port := range x.ports[:6] {
		addrs = append(addrs, fmt.Sprint("127.0.0.1:", port))
	}
	l.client = redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, NewClient: func(o *redis.Options) *redis.Client {
		c := redis.NewClient(o)
		c.AddHook(attempts{})
		return c
	}})
	x.t.Cleanup(func() {
		cancel()
		l.wg.Wait()
		_ = l.client.Close()
	})
	for from := 0; from < keys; from += 1000 {
		_, err := l.client.Pipelined(ctx, func(p redis.Pipeliner) error {
			for i := from; i < min(from+1000, keys); i++ {
				p.Set(ctx, fmt.Sprint("key:", i), 0, 0)
			}
			for i := range l.script {
				p.Set(ctx, fmt.Sprint("cli:", i), 0, 0)
			}
			return nil
		})
		e2e.Must(x.t, err)
	}
	l.curve.Begin()
	for w := range lifeWriters {
		l.wg.Go(func() { l.write(ctx, w) }) // ends with ctx
	}
	l.wg.Go(func() { l.writeByScript(ctx) }) // ends with ctx
	return l
}

// write increments and reads counters through go-redis with its default settings.
func (l *lifeClients) write(ctx context.Context, writer int) {
	r := rand.New(rand.NewPCG(uint64(writer), 1))
	for i := 0; ctx.Err() == nil; i++ {
		n := r.IntN(len(l.keys)/lifeWriters)*lifeWriters + writer
		key, c := fmt.Sprint("key:", n), &l.keys[n]
		began, before, unsure := time.Now(), *c, 0
		sent := context.WithValue(context.Background(), attemptKey{}, &unsure)
		var cmd *redis.IntCmd
		var value int
		var err error
		if i%2 == 0 {
			cmd = l.client.Incr(sent, key)
			c.unsure += unsure
			value, err = int(cmd.Val()), cmd.Err()
			if err == nil {
				c.sure++
			}
		} else {
			value, err = l.client.Get(sent, key).Int()
		}
		l.answered(key, c, before, value, err, began)
		time.Sleep(time.Millisecond) // Leave CPU time for the servers.
	}
}

// writeByScript is like write, but starts redis-cli for each command, as a shell script would. Its
// writes are safe to repeat, because redis-cli resends a command if its connection breaks.
func (l *lifeClients) writeByScript(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		n := i / 2 % len(l.script)
		key, c := fmt.Sprint("cli:", n), &l.script[n]
		began, before := time.Now(), *c
		l.mu.Lock()
		port := strconv.Itoa(l.x.ports[l.entry[i%len(l.entry)]])
		l.mu.Unlock()
		if i%2 == 0 {
			next := c.sure + c.unsure + 1
			out, err := e2e.RunTool("", "redis-cli", "-c", "-p", port, "set", key, strconv.Itoa(next))
			if out = strings.TrimSpace(out); err == nil && out != "OK" {
				err = errors.New(out)
			}
			if err == nil {
				*c = count{sure: next}
			} else {
				c.unsure++
			}
			l.answered(key, c, before, next, err, began)
		} else {
			out, err := e2e.RunTool("", "redis-cli", "-c", "-p", port, "get", key)
			out = strings.TrimSpace(out)
			value, bad := strconv.Atoi(out)
			if err == nil && bad != nil {
				err = errors.New(out)
			}
			l.answered(key, c, before, value, err, began)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// answered records a finished command and checks that its reply is possible.
func (l *lifeClients) answered(key string, c *count, before count, value int, err error, began time.Time) {
	l.curve.Add(began, err)
	if err == nil && !c.learn(value) {
		l.mu.Lock()
		l.wrong = append(l.wrong, fmt.Sprintf("%s was %+v and is %d", key, before, value))
		l.mu.Unlock()
	}
}

// use sets the nodes that redis-cli connects to.
func (l *lifeClients) use(nodes ...int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.entry = nodes
}

// finish stops the clients and checks every key against its possible range.
func (l *lifeClients) finish() {
	t := l.x.t
	t.Helper()
	l.curve.End()
	l.stop()
	l.wg.Wait()
	for _, w := range l.wrong {
		t.Error("a wrong answer: ", w)
	}
	total := 0
	check := func(prefix string, counts []count) {
		for from := 0; from < len(counts); from += 1000 {
			part := counts[from:min(from+1000, len(counts))]
			got, err := l.client.Pipelined(t.Context(), func(p redis.Pipeliner) error {
				for i := range part {
					p.Get(t.Context(), fmt.Sprint(prefix, from+i))
				}
				return nil
			})
			e2e.Must(t, err)
			for i, g := range got {
				value, err := g.(*redis.StringCmd).Int()
				if known := part[i]; err != nil || !part[i].learn(value) {
					t.Errorf("%s%d is %d, %v: it should be %+v", prefix, from+i, value, err, known)
				}
				total += value
			}
		}
	}
	check("key:", l.keys)
	check("cli:", l.script)
	t.Logf("%d keys, counted up %d times", len(l.keys)+len(l.script), total)
}

// isDown reports whether an error is caused by a node being down. go-redis keeps using such a node
// until it reloads the slots, every ten seconds or after a MOVED, and gives up after three
// redirects. redis-cli knows only the node that it was given.
func isDown(err error) bool {
	var op *net.OpError
	var exit *exec.ExitError
	return errors.Is(err, io.EOF) || errors.As(err, &op) && !op.Timeout() || errors.As(err, &exit) || strings.HasPrefix(err.Error(), "MOVED ")
}

// findings returns the unexpected errors. Only errors from stopped nodes during the named steps are
// expected.
func (l *lifeClients) findings(down ...string) (out []string) {
	for _, s := range l.curve.Steps {
		for _, err := range s.Errors {
			if !isDown(err) || !slices.Contains(down, s.Name) {
				out = append(out, fmt.Sprintf("%s: a client got %v", s.Name, err))
			}
		}
	}
	return out
}
