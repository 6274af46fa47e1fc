package plain

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// These tests use clients that never retry. With four shards, the tags {a}, {b} and {c} are in different ones.

// flat returns the strings and numbers of replies, separated by spaces.
func flat(replies ...wire.Reply) string {
	var words []string
	for _, r := range replies {
		if n, ok := r.Int(); ok {
			words = append(words, strconv.FormatInt(n, 10))
		} else if r.IsAggregate() {
			words = append(words, flat(r.Elems...))
		} else {
			words = append(words, string(r.Str))
		}
	}
	return strings.Join(words, " ")
}

// sendAll sends commands as one pipeline, and returns the replies that arrive.
func sendAll(conn *wire.Conn, commands ...string) (replies []wire.Reply, err error) {
	for _, c := range commands {
		conn.Send(strings.Fields(c)...)
	}
	for err = conn.Flush(); err == nil && len(replies) < len(commands); {
		var r wire.Reply
		if r, err = conn.Receive(); err == nil {
			replies = append(replies, r)
		}
	}
	return replies, err
}

// exactSteps are the steps of programs whose replies show whether each write has taken effect once. A
// step is called with the number of its earlier calls, plus one.
var exactSteps = []func(n int) (commands []string, want string){
	func(n int) ([]string, string) {
		return []string{"INCR {a}one"}, fmt.Sprint(n)
	},
	func(n int) ([]string, string) {
		return []string{"INCR {a}p", "GET {a}p", "INCR {b}p", "INCR {a}p", "GET {a}p"}, fmt.Sprint(2*n-1, 2*n-1, n, 2*n, 2*n)
	},
	func(n int) ([]string, string) {
		return []string{"MULTI", "INCR {a}t", "GET {a}t", "INCR {c}t", "EXEC"}, fmt.Sprint("OK QUEUED QUEUED QUEUED ", n, n, n)
	},
	func(n int) ([]string, string) {
		const script = "EVAL return{redis.call('INCR',KEYS[1]),redis.call('INCR',KEYS[2])} 2 {b}s {c}s"
		return []string{script, script}, fmt.Sprint(2*n-1, 2*n-1, 2*n, 2*n)
	},
	func(n int) ([]string, string) {
		return []string{"EVAL return(redis.call('INCR','{c}u')) 1 {a}u"}, fmt.Sprint(n)
	},
	func(n int) ([]string, string) {
		return []string{"RPUSH {b}from x", "LMOVE {b}from {c}to LEFT LEFT", "LLEN {c}to"}, fmt.Sprint("1 x ", n)
	},
	func(n int) ([]string, string) { // The large values stay in their shards, which run the commands.
		large := strconv.Itoa(300_000)
		return []string{"SETRANGE {a}l " + large + " x", "SETRANGE {b}l " + large + " x", "MULTI", "APPEND {a}l x", "APPEND {b}l x", "EXEC"},
			fmt.Sprint(300_000+n, 300_000+n, " OK QUEUED QUEUED ", 300_001+n, 300_001+n)
	},
	func(n int) ([]string, string) { // It locks all keys.
		return []string{"MULTI", "INCR {a}k", "KEYS {a}k", "KEYS none", "EXEC"}, fmt.Sprint("OK QUEUED QUEUED QUEUED ", n, " {a}k ")
	},
	func(int) ([]string, string) {
		return []string{"SCRIPT LOAD return(1)"}, "930269f31393d0be681588b6ab08dccee7d6bb67"
	},
}

// jobs counts how often each job was delivered. It is safe for concurrent use.
type jobs struct {
	last      atomic.Int64
	mu        sync.Mutex
	delivered map[string]int // It has each acknowledged job.
}

func (j *jobs) count(job string, deliveries int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.delivered[job] += deliveries
}

func (j *jobs) produce(conn *wire.Conn) error {
	n := j.last.Add(1)
	job := strconv.FormatInt(n, 10)
	r, err := conn.Do("LPUSH", []string{"{a}q", "{b}q"}[n%2], job)
	if err == nil && !r.IsError() {
		j.count(job, 0)
	}
	return errors.Join(err, replyError(r))
}

func (j *jobs) consume(conn *wire.Conn, queues ...string) error {
	r, err := conn.Do(slices.Concat([]string{"BRPOP"}, queues, []string{"0.05"})...)
	if len(r.Elems) == 2 {
		j.count(string(r.Elems[1].Str), 1)
	}
	return errors.Join(err, replyError(r))
}

func replyError(r wire.Reply) error {
	if r.IsError() {
		return errors.New(string(r.Str))
	}
	return nil
}

// check requires that each job was delivered once, or is still in its queue.
func (j *jobs) check(t *testing.T, addr string) {
	t.Helper()
	for _, queue := range []string{"{a}q", "{b}q"} {
		for _, job := range e2e.Reply(t, addr, "LRANGE", queue, "0", "-1").Strings() {
			j.count(job, 1)
		}
	}
	all := len(j.delivered)
	if maps.DeleteFunc(j.delivered, func(_ string, n int) bool { return n == 1 }); len(j.delivered) > 0 || all == 0 {
		t.Errorf("of %d jobs, these were not delivered once: %v", all, j.delivered)
	}
}

// workers returns producers and consumers.
func (j *jobs) workers() (producers, consumers []func(*wire.Conn) error) {
	for _, queues := range [][]string{{"{a}q"}, {"{b}q"}, {"{a}q", "{b}q"}} {
		consume := func(conn *wire.Conn) error { return j.consume(conn, queues...) }
		producers, consumers = append(producers, j.produce), append(consumers, consume, consume, consume)
	}
	return producers, consumers
}

// repeat runs each step in a loop on its own connection to addr, until it fails. advance waits until all
// that have not failed have run a few more times. stop ends them, and returns their errors.
func repeat(t *testing.T, addr string, steps []func(*wire.Conn) error) (advance func(), stop func() error) {
	var wg sync.WaitGroup
	var stopped atomic.Bool
	runs, ended, errs := make([]atomic.Int64, len(steps)), make([]atomic.Bool, len(steps)), make([]error, len(steps))
	for i, step := range steps {
		conn := e2e.Dial(t, addr, time.Minute)
		wg.Go(func() {
			for ; errs[i] == nil && !stopped.Load(); runs[i].Add(1) {
				errs[i] = step(conn)
			}
			ended[i].Store(true)
		})
	}
	return func() {
			for i := range steps {
				goal := runs[i].Load() + 2
				poll.True(t, 2*time.Minute, "each client advances", func() bool { return runs[i].Load() >= goal || ended[i].Load() })
			}
		}, func() error {
			stopped.Store(true)
			wg.Wait()
			return errors.Join(errs...)
		}
}

func startShards(t *testing.T, nodes, shards int) *harness.Cluster {
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: nodes})
	if shards > 1 {
		e2e.Must(t, c.Divide(t.Context(), shards))
	}
	return c
}

// TestFailoverIsOnlyAPause kills and stops the other nodes of busy clients. Each command must get its
// exact reply.
func TestFailoverIsOnlyAPause(t *testing.T) {
	for _, shards := range []int{1, 4} {
		t.Run(fmt.Sprint(shards, " shards"), func(t *testing.T) {
			simulation.Run(t, func(t *testing.T) {
				c, j := startShards(t, 3, shards), &jobs{delivered: map[string]int{}}
				producers, consumers := j.workers()
				steps := append(producers, consumers...)
				for _, next := range exactSteps {
					n := 0
					steps = append(steps, func(conn *wire.Conn) error {
						n++
						commands, want := next(n)
						replies, err := sendAll(conn, commands...)
						if got := flat(replies...); err != nil || got != want {
							return fmt.Errorf("%q: the replies are %q, want %q; %v", commands, got, want, err)
						}
						return nil
					})
				}
				for round := 0; round < 4 && !t.Failed(); round++ {
					victim := e2e.LeaderOf(t, c)
					advance, stop := repeat(t, c.Addr((victim+1+round%2)%3), steps)
					if advance(); round < 3 {
						e2e.Must(t, c.Kill(victim))
					} else {
						e2e.Must(t, c.Terminate(victim))
					}
					advance()
					if err := stop(); err != nil {
						t.Errorf("round %d: %v", round, err)
					}
					e2e.Must(t, errors.Join(c.Restart(victim), c.WaitReady(t.Context())))
				}
				j.check(t, c.Addr(0))
			})
		})
	}
}

// TestFreezeIsOnlyAPause freezes a primary for longer than a command waits for one. Its own clients must
// get their exact replies too, and their transactions must not keep the keys of others locked.
func TestFreezeIsOnlyAPause(t *testing.T) {
	t.Parallel()
	c, j := startShards(t, 3, 4), &jobs{delivered: map[string]int{}}
	producers, consumers := j.workers()
	for round := 0; round < e2e.Scaled(6, 1) && !t.Failed(); round++ {
		var advances []func()
		var stops []func() error
		for node := range 3 {
			steps, n := append(producers, consumers...), 0
			steps = append(steps, func(conn *wire.Conn) error {
				n++
				keys := fmt.Sprint(round, "-", node)
				replies, err := sendAll(conn, "MULTI", "INCR {a}"+keys, "INCR {c}"+keys, "EXEC")
				if got := flat(replies...); got != fmt.Sprint("OK QUEUED QUEUED ", n, n) {
					return fmt.Errorf("transaction %d got %q, %v", n, got, err)
				}
				return nil
			})
			advance, stop := repeat(t, c.Addr(node), steps)
			advances, stops = append(advances, advance), append(stops, stop)
			advance()
		}
		victim := e2e.LeaderOf(t, c)
		e2e.Pause(t, c, victim)
		time.Sleep(6 * time.Second) // The pause is the input.
		advances[(victim+1)%3]()
		e2e.Resume(t, c, victim)
		advances[victim]()
		for node, stop := range stops {
			if err := stop(); err != nil {
				t.Errorf("round %d, node %d, with node %d frozen: %v", round, node, victim, err)
			}
		}
		e2e.Must(t, c.WaitReady(t.Context()))
	}
	j.check(t, c.Addr(0))
}

// TestPlannedStopLosesNothing stops the node of busy clients. Each command that takes effect must get
// its reply, and no pipeline may get only some of its replies.
func TestPlannedStopLosesNothing(t *testing.T) {
	for _, size := range []struct{ nodes, shards int }{{1, 1}, {3, 1}, {3, 4}} {
		t.Run(fmt.Sprintf("%+v", size), func(t *testing.T) {
			simulation.Run(t, func(t *testing.T) {
				c, j := startShards(t, size.nodes, size.shards), &jobs{delivered: map[string]int{}}
				producers, consumers := j.workers()
				answered, pipeline := 0, slices.Repeat([]string{"INCR {a}n", "MSET {b}n 1 {c}n 1", "PUBLISH channel message"}, 4)
				steps := append(consumers, func(conn *wire.Conn) error {
					replies, err := sendAll(conn, pipeline...)
					if answered += len(replies) / 3; len(replies)%len(pipeline) != 0 || slices.ContainsFunc(replies, wire.Reply.IsError) {
						t.Errorf("a pipeline got %q, and then %v", flat(replies...), err)
					}
					return err
				})
				for round := range 3 {
					victim := (e2e.LeaderOf(t, c) + round%2) % size.nodes
					_, stopProducers := repeat(t, c.Addr((victim+1)%size.nodes), producers)
					advance, stop := repeat(t, c.Addr(victim), steps)
					advance()
					e2e.Must(t, c.Terminate(victim))
					if err := stopProducers(); err != nil && size.nodes > 1 {
						t.Errorf("a client of another node: %v", err)
					}
					for _, err := range stop().(interface{ Unwrap() []error }).Unwrap() {
						if !strings.Contains(err.Error(), "EOF") && !strings.Contains(err.Error(), "reset") && !strings.Contains(err.Error(), "pipe") {
							t.Errorf("a client of the stopped node: %v", err)
						}
					}
					e2e.Must(t, errors.Join(c.Restart(victim), c.WaitReady(t.Context())))
				}
				if got := e2e.Text(t, c.Addr(0), "GET", "{a}n"); got != strconv.Itoa(answered) {
					t.Errorf("%s increments have run, and %d were answered", got, answered)
				}
				j.check(t, c.Addr(0))
			})
		})
	}
}

// TestPlannedStopLetsScriptsFinish stops a primary that is nearly always running a script outside the log.
// It needs real processes, because a script takes no simulated time.
func TestPlannedStopLetsScriptsFinish(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		c := startShards(t, nodes, 1)
		primary := e2e.LeaderOf(t, c)
		script := withoutError(t, "EVAL", "for i = 1, 1e7 do end return 1", "0")
		advance, stop := repeat(t, c.Addr((primary+1)%nodes), []func(*wire.Conn) error{script})
		advance()
		e2e.Must(t, c.Terminate(primary))
		if err := stop(); err != nil && nodes > 1 {
			t.Errorf("a client of another node: %v", err)
		}
	}
}

// TestPlannedStopLetsSearchesFinish stops a node that is nearly always running a slow search.
func TestPlannedStopLetsSearchesFinish(t *testing.T) {
	c := startShards(t, 1, 1)
	e2e.Text(t, c.Addr(0), "FT.CREATE", "index", "SCHEMA", "n", "NUMERIC", "SORTABLE")
	e2e.Text(t, c.Addr(0), "EVAL", "for i = 1, 20000 do redis.call('HSET', 'doc' .. i, 'n', i) end return 'OK'", "0")
	query := slices.Concat(strings.Fields("FT.AGGREGATE index * TIMEOUT 0"),
		slices.Repeat([]string{"APPLY", "strlen(timefmt(@n))", "AS", "n"}, 30), strings.Fields("GROUPBY 1 @n"))
	advance, stop := repeat(t, c.Addr(0), []func(*wire.Conn) error{withoutError(t, query...)})
	advance()
	e2e.Must(t, c.Terminate(0))
	_ = stop() // The connection was closed.
}

// withoutError returns a step for repeat that sends one command, whose reply must not be an error.
func withoutError(t *testing.T, args ...string) func(*wire.Conn) error {
	return func(conn *wire.Conn) error {
		conn.Send(args...)
		if err := conn.Flush(); err != nil {
			return err
		}
		r, err := conn.Receive()
		if r.IsError() {
			t.Errorf("%s got %q", args[0], flat(r))
		}
		return err
	}
}

// TestNewPrimaryCountsItsReplicas checks that min-replicas-to-write refuses no write of a failover or a split.
func TestNewPrimaryCountsItsReplicas(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		c := startShards(t, 3, 1)
		for node := range 3 {
			e2e.Text(t, c.Addr(node), "CONFIG", "SET", "min-replicas-to-write", "1")
		}
		victim := e2e.LeaderOf(t, c)
		advance, stop := repeat(t, c.Addr((victim+1)%3), []func(*wire.Conn) error{func(conn *wire.Conn) error {
			replies, err := sendAll(conn, "INCR a", "INCR b", "INCR c", "INCR d")
			if slices.ContainsFunc(replies, wire.Reply.IsError) {
				return errors.New(flat(replies...))
			}
			time.Sleep(10 * time.Millisecond) // A writer that never pauses would only slow the test.
			return err
		}})
		advance()
		e2e.Must(t, c.Divide(t.Context(), 2))
		advance()
		e2e.Must(t, c.Kill(victim))
		advance()
		e2e.Must(t, stop())
	})
}

// TestBlockedReadKeepsItsPosition adds an entry to each stream while the primary of blocked readers fails.
func TestBlockedReadKeepsItsPosition(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		c := startShards(t, 3, 4)
		victim := e2e.LeaderOf(t, c)
		survivor := c.Addr((victim + 1) % 3)
		var readers []*wire.Conn
		var entries []string
		for i := range 40 {
			conn, streams := e2e.Dial(t, survivor, time.Minute), fmt.Sprintf("s%d $", i)
			if i%2 == 0 {
				streams = fmt.Sprintf("s%d other $ $", i)
			}
			conn.Send(strings.Fields("XREAD BLOCK 0 STREAMS " + streams)...)
			e2e.Must(t, conn.Flush())
			readers, entries = append(readers, conn), append(entries, fmt.Sprintf("XADD s%d 1-1 f v", i))
		}
		awaitBlocked(t, survivor, len(readers))
		writer := e2e.Dial(t, survivor, time.Minute)
		e2e.Must(t, c.Kill(victim))
		e2e.Must(t, e2e.ErrorOf(sendAll(writer, entries...)))
		for i, conn := range readers {
			if r, err := conn.Receive(); flat(r) != fmt.Sprintf("s%d 1-1 f v", i) {
				t.Fatalf("reader %d got %q, %v", i, flat(r), err)
			}
		}
	})
}

// TestOutageLooksLikeRestart takes the majority away from a consumer's node for three times as long as
// a command waits for a primary.
func TestOutageLooksLikeRestart(t *testing.T) {
	for _, shards := range []int{1, 4} {
		for offset, role := range []string{"primary", "replica"} {
			t.Run(fmt.Sprint(shards, " shards, ", role), func(t *testing.T) {
				simulation.Run(t, func(t *testing.T) {
					c := startShards(t, 3, shards)
					last := (e2e.LeaderOf(t, c) + offset) % 3
					var consumers []*wire.Conn
					for _, queues := range []string{"{a}q", "{b}q {c}q"} {
						conn := e2e.Dial(t, c.Addr(last), time.Minute)
						conn.Send(strings.Fields("BRPOP " + queues + " 0")...)
						e2e.Must(t, conn.Flush())
						consumers = append(consumers, conn)
					}
					awaitBlocked(t, c.Addr(last), len(consumers))
					e2e.Must(t, errors.Join(c.Kill((last+1)%3), c.Kill((last+2)%3)))
					for _, first := range []string{"GET {a}n", "GET {a}n", "INCR {a}n", "SCRIPT LOAD return(1)", "SCRIPT EXISTS none",
						"DBSIZE", "SCAN 0", "FLUSHALL", "MSET {a}n 5 {b}n 5", "CLIENT TRACKING ON"} {
						conn := e2e.Dial(t, c.Addr(last), time.Minute)
						replies, err := sendAll(conn, first, "GET {b}n")
						if got := flat(replies...); strings.Count(got, "LOADING ") != 2 || e2e.ErrorOf(conn.Receive()) == nil {
							t.Errorf("%s: the replies are %q, or the connection stays open; %v", first, got, err)
						}
					}
					e2e.Must(t, errors.Join(c.Restart((last+1)%3), c.Restart((last+2)%3), c.WaitReady(t.Context())))
					for i, queue := range []string{"{a}q", "{c}q"} {
						e2e.Text(t, c.Addr(last), "LPUSH", queue, "job")
						if r, err := consumers[i].Receive(); flat(r) != queue+" job" {
							t.Errorf("the consumer of %s got %q, %v", queue, flat(r), err)
						}
					}
					if n := e2e.Text(t, c.Addr(last), "INCR", "{a}n"); n != "1" {
						t.Errorf("a refused write has run: the counter is %s", n)
					}
				})
			})
		}
	}
}

// TestRestartOfMajorityGivesExactReplies kills both other nodes of busy clients, and restarts them after
// an outage that outlasts the usual wait for an outcome. A write that was in progress must get its reply.
func TestRestartOfMajorityGivesExactReplies(t *testing.T) {
	for _, shards := range []int{1, 4} {
		for offset, role := range []string{"primary", "replica"} {
			t.Run(fmt.Sprint(shards, " shards, ", role), func(t *testing.T) {
				simulation.Run(t, func(t *testing.T) {
					c := startShards(t, 3, shards)
					last := (e2e.LeaderOf(t, c) + offset) % 3
					var steps []func(*wire.Conn) error
					answered := make([]int, 12)
					for i := range answered {
						commands := []string{"MULTI", fmt.Sprint("INCR {a}", i), fmt.Sprintf("INCR {%c}other%d", 'a'+i%3, i), "EXEC"}
						steps = append(steps, func(conn *wire.Conn) error {
							replies, err := sendAll(conn, commands...)
							if err == nil {
								if err = replyError(replies[3]); err == nil {
									answered[i]++
								}
							}
							return err
						})
					}
					advance, stop := repeat(t, c.Addr(last), steps)
					advance()
					e2e.Must(t, errors.Join(c.Kill((last+1)%3), c.Kill((last+2)%3)))
					for range 3 { // Each waits five seconds for a primary.
						e2e.Must(t, e2e.ErrorOf(sendAll(e2e.Dial(t, c.Addr(last), time.Minute), "GET {a}0")))
					}
					e2e.Must(t, errors.Join(c.Restart((last+1)%3), c.Restart((last+2)%3), c.WaitReady(t.Context())))
					if err := stop(); err != nil && strings.Contains(err.Error(), "UNCERTAIN") {
						t.Error(err)
					}
					for i, n := range answered {
						if got := e2e.Text(t, c.Addr(last), "GET", fmt.Sprint("{a}", i)); got != strconv.Itoa(n) {
							t.Errorf("client %d: %s transactions have run, and %d were answered", i, got, n)
						}
					}
				})
			})
		}
	}
}

// TestWriteAfterMajorityHasExited pushes a job just after the other nodes were killed. If the primary
// logged it, it would also log the pop of a consumer that gives up before the outage ends.
func TestWriteAfterMajorityHasExited(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		c := startShards(t, 3, 1)
		last := e2e.LeaderOf(t, c)
		consumer, producer := e2e.Dial(t, c.Addr(last), time.Minute), e2e.Dial(t, c.Addr(last), time.Minute)
		consumer.Send("BRPOP", "q", "2")
		e2e.Must(t, consumer.Flush())
		awaitBlocked(t, c.Addr(last), 1)
		e2e.Must(t, errors.Join(c.Kill((last+1)%3), c.Kill((last+2)%3)))
		time.Sleep(10 * time.Millisecond) // The pause is the input.
		if r, err := producer.Do("LPUSH", "q", "job"); !strings.HasPrefix(flat(r), "LOADING ") {
			t.Errorf("the producer got %q, %v", flat(r), err)
		}
		if r, err := consumer.Receive(); !r.Null {
			t.Errorf("the consumer got %q, %v", flat(r), err)
		}
	})
}

// TestStopOfAllNodesInTurn stops the node of an idle consumer last. The consumer must get no error.
func TestStopOfAllNodesInTurn(t *testing.T) {
	for _, clean := range []bool{true, false} {
		t.Run(fmt.Sprint("clean ", clean), func(t *testing.T) {
			simulation.Run(t, func(t *testing.T) {
				c := startShards(t, 3, 1)
				primary := e2e.LeaderOf(t, c)
				last := (primary + 1) % 3
				patient, hurried := e2e.Dial(t, c.Addr(last), time.Minute), e2e.Dial(t, c.Addr(last), time.Minute)
				patient.Send("BLMOVE", "q", "taken", "LEFT", "RIGHT", "0")
				hurried.Send("BRPOP", "q", "10")
				e2e.Must(t, errors.Join(patient.Flush(), hurried.Flush()))
				awaitBlocked(t, c.Addr(last), 2)
				if e2e.Must(t, c.Terminate((primary+2)%3)); !clean {
					e2e.Must(t, c.Kill(primary))
				} else {
					e2e.Must(t, c.Terminate(primary)) // It cannot hand over, but reports that nothing was popped.
					if r, err := hurried.Receive(); !r.Null {
						t.Errorf("a consumer with a timeout got %q, %v", flat(r), err)
					}
				}
				e2e.Must(t, c.Terminate(last))
				if r, err := patient.Receive(); err == nil || r.IsError() {
					t.Errorf("the consumer got %q", flat(r))
				}
			})
		})
	}
}

// TestStopOfAllNodesLosesNothing stops all nodes of busy clients, at once or with the primary last. An
// entry that is in flight when the majority goes would be committed after the restart, without its client.
func TestStopOfAllNodesLosesNothing(t *testing.T) {
	for _, tc := range []struct {
		shards int
		atOnce bool
	}{{1, true}, {1, false}, {4, true}, {4, false}} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			simulation.Run(t, func(t *testing.T) {
				c, j := startShards(t, 3, tc.shards), &jobs{delivered: map[string]int{}}
				for range e2e.Scaled(5, 2) {
					primary := e2e.LeaderOf(t, c)
					producers, consumers := j.workers()
					var stops []func() error
					for node := range 3 {
						advance, stop := repeat(t, c.Addr(node), append(producers, consumers...))
						advance()
						stops = append(stops, stop)
					}
					var stopping sync.WaitGroup
					for i := range 3 {
						stopping.Go(func() {
							// A node that has a majority must be gone before the others forget its announcement.
							began := time.Now()
							if err := c.Terminate((primary + 1 + i) % 3); err != nil || !tc.atOnce && i < 2 && time.Since(began) > 9*time.Second {
								t.Errorf("stop %d took %v; %v", i, time.Since(began), err)
							}
						})
						if !tc.atOnce {
							stopping.Wait()
						}
					}
					stopping.Wait()
					for _, stop := range stops {
						if err := stop(); strings.Contains(fmt.Sprint(err), "UNCERTAIN") {
							t.Error(err)
						}
					}
					e2e.Must(t, errors.Join(c.Restart(0), c.Restart(1), c.Restart(2), c.WaitReady(t.Context())))
				}
				j.check(t, c.Addr(0))
			})
		})
	}
}

// counters returns steps that each increment a new key, and check the reply.
func counters(prefix string) (steps []func(*wire.Conn) error) {
	for i := range 8 {
		key, n := fmt.Sprint(prefix, "-", i), 0
		steps = append(steps, func(conn *wire.Conn) error {
			n++
			if r, err := conn.Do("INCR", key); flat(r) != strconv.Itoa(n) {
				return fmt.Errorf("INCR %s got %q, want %d; %v", key, flat(r), n, err)
			}
			return nil
		})
	}
	return steps
}

// TestStopOfPrimaryWithoutSuccessor stops a primary while one other node is down. The busy clients of the
// third have no majority afterwards, so they must have learned each outcome before.
func TestStopOfPrimaryWithoutSuccessor(t *testing.T) {
	c := startShards(t, 3, 1) // The requests that are in transit need real time.
	primary := e2e.LeaderOf(t, c)
	e2e.Must(t, c.Terminate((primary+2)%3))
	var steps []func(*wire.Conn) error
	for i := range 8 {
		steps = append(steps, counters(strconv.Itoa(i))...)
	}
	addr := c.Addr((primary + 1) % 3)
	consumers := make([]*wire.Conn, 200)
	for i := range consumers {
		consumers[i] = e2e.Dial(t, addr, 30*time.Second)
		consumers[i].Send("BRPOP", "q", "4")
		e2e.Must(t, consumers[i].Flush())
	}
	advance, stop := repeat(t, addr, steps)
	advance()
	e2e.Must(t, c.Terminate(primary))
	for i, conn := range consumers { // A wait whose outcome is unknown would outlast its timeout.
		if r, err := conn.Receive(); !r.Null && !strings.HasPrefix(flat(r), "LOADING ") {
			t.Errorf("consumer %d got %q, %v", i, flat(r), err)
			break
		}
	}
	advance()
	for _, err := range stop().(interface{ Unwrap() []error }).Unwrap() {
		if !strings.Contains(err.Error(), "LOADING ") {
			t.Fatal(err)
		}
	}
}

// TestFailoverAfterMoveToOtherServer lets a node that has seen failovers join a server with lower terms.
// What it has settled before must not make it repeat a write there.
func TestFailoverAfterMoveToOtherServer(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		failover := func(c *harness.Cluster, addr, keys string) (victim int) {
			victim = e2e.LeaderOf(t, c)
			advance, stop := repeat(t, addr, counters(keys))
			advance()
			e2e.Must(t, c.Kill(victim))
			advance()
			e2e.Must(t, stop())
			return victim
		}
		options := harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true} // Both share a network.
		old, other, moved := harness.New(t, options), harness.New(t, options), 0
		for round := range 4 {
			if e2e.LeaderOf(t, old) == moved {
				moved = (moved + 1) % 3
			}
			e2e.Must(t, errors.Join(old.Restart(failover(old, old.Addr(moved), strconv.Itoa(round))), old.WaitReady(t.Context())))
		}
		e2e.Must(t, errors.Join(old.Kill((moved+1)%3), old.Kill((moved+2)%3)))
		addr, primary := old.Addr(moved), other.Addr(e2e.LeaderOf(t, other))
		e2e.Must(t, e2e.ErrorOf(sendAll(e2e.Dial(t, addr, time.Minute), "GET k"))) // It waits for a primary in vain.
		e2e.AwaitText(t, addr, "REPLICAOF", "NO", "ONE", "FORCE")
		for range 500 { // Its log is then longer than the old one.
			e2e.Text(t, primary, "INCR", "filler")
		}
		e2e.ReplicaOf(t, addr, primary)
		e2e.Eventually(t, "it accepts writes", func() error { // Joining replaces its settings.
			return errors.Join(e2e.ErrorOf(e2e.Ask(addr, "CONFIG", "SET", "replica-read-only", "no")),
				e2e.ErrorOf(e2e.Ask(addr, "INCR", "filler")))
		})
		failover(other, addr, "new")
	})
}

// TestWaitsAtWitness blocks consumers at a node without a replica. They must survive a planned stop of the
// primary, and also its crash once their node has a replica.
func TestWaitsAtWitness(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		c := startShards(t, 3, 1)
		addr := c.Addr((e2e.LeaderOf(t, c) + 1) % 3)
		e2e.Text(t, addr, "SET", "k", "1")
		e2e.Text(t, addr, "CONFIG", "SET", "quorate-witness", "yes")
		keysInMemory(t, addr, 0)
		consumers := make([]*wire.Conn, 3000)
		for i := range consumers {
			consumers[i] = e2e.Dial(t, addr, 10*time.Minute)
			consumers[i].Send("BRPOP", "q", "0")
			e2e.Must(t, consumers[i].Flush())
		}
		replace := func(stop func(node int) error) {
			awaitBlocked(t, addr, len(consumers))
			victim := e2e.LeaderOf(t, c)
			e2e.Must(t, errors.Join(stop(victim), c.Restart(victim), c.WaitReady(t.Context())))
		}
		replace(c.Terminate)
		awaitBlocked(t, addr, len(consumers))
		e2e.Text(t, addr, "CONFIG", "SET", "quorate-witness", "no")
		keysInMemory(t, addr, 1)
		time.Sleep(2 * time.Second) // Nothing shows that the waits have been renewed.
		replace(c.Kill)
		e2e.Text(t, addr, append([]string{"LPUSH", "q"}, slices.Repeat([]string{"job"}, len(consumers))...)...)
		for i, conn := range consumers {
			if r, err := conn.Receive(); flat(r) != "q job" {
				t.Fatalf("consumer %d got %q, %v", i, flat(r), err)
			}
		}
	})
}

// TestClaimWakesAcrossShards blocks a command that only the passing of time can serve, behind one that it
// cannot.
func TestClaimWakesAcrossShards(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		addr := startShards(t, 3, 4).Addr(0)
		reader, claimer := e2e.Dial(t, addr, time.Minute), e2e.Dial(t, addr, time.Minute)
		e2e.Must(t, e2e.ErrorOf(sendAll(claimer, "XGROUP CREATE a g 0 MKSTREAM", "XGROUP CREATE b g 0 MKSTREAM", "XADD a 1 f v",
			"XREADGROUP GROUP g dead STREAMS a >")))
		reader.Send(strings.Fields("XREADGROUP GROUP g reader BLOCK 0 STREAMS a b > >")...)
		e2e.Must(t, reader.Flush())
		awaitBlocked(t, addr, 1)
		replies, err := sendAll(claimer, "XREADGROUP GROUP g claimer BLOCK 8000 CLAIM 2000 STREAMS a b > >")
		if got := flat(replies...); !strings.HasPrefix(got, "a 1-0 f v ") {
			t.Errorf("the claimer got %q, %v", got, err)
		}
	})
}

// TestBlockedOnDeletedEntryRests waits in several shards for a stream whose last entry was deleted.
func TestBlockedOnDeletedEntryRests(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		addr := startShards(t, 3, 4).Addr(0)
		conn := e2e.Dial(t, addr, time.Minute)
		e2e.Must(t, e2e.ErrorOf(sendAll(conn, "XGROUP CREATE a g 0 MKSTREAM", "XGROUP CREATE b g 0 MKSTREAM", "XADD a 1 f v", "XDEL a 1")))
		entries := func() (n int) {
			groups, err := e2e.GroupInfo(addr)
			e2e.Must(t, err)
			for _, g := range groups {
				applied, err := strconv.Atoi(g["applied"])
				e2e.Must(t, err)
				n += applied
			}
			return n
		}
		before := entries()
		r, err := conn.Do(strings.Fields("XREADGROUP GROUP g reader BLOCK 1000 STREAMS a b > >")...)
		if added := entries() - before; !r.Null || added > 20 {
			t.Errorf("the reply is %q, %v, after %d log entries", r.Raw, err, added)
		}
	})
}

// TestOutageEndsBusyConnection keeps sending writes without waiting for their replies, as ioredis does.
func TestOutageEndsBusyConnection(t *testing.T) {
	simulation.Run(t, func(t *testing.T) {
		c := startShards(t, 3, 1)
		last := (e2e.LeaderOf(t, c) + 1) % 3
		conn := e2e.Dial(t, c.Addr(last), time.Minute)
		var sender sync.WaitGroup
		defer sender.Wait()
		defer conn.Close()
		sender.Go(func() { // It ends with the connection.
			for conn.Send("INCR", "n"); conn.Flush() == nil; conn.Send("INCR", "n") {
				time.Sleep(20 * time.Millisecond)
			}
		})
		e2e.Must(t, errors.Join(e2e.ErrorOf(conn.Receive()), c.Kill((last+1)%3), c.Kill((last+2)%3)))
		for began := time.Now(); e2e.ErrorOf(conn.Receive()) == nil; {
			if time.Since(began) > 50*time.Second { // A write that is in doubt takes 30 s of that.
				t.Fatal("the connection stays open")
			}
		}
	})
}

func awaitBlocked(t *testing.T, addr string, clients int) {
	t.Helper()
	e2e.Eventually(t, "all clients are blocked", func() error {
		if n, err := e2e.InfoOf(addr, "clients", "blocked_clients"); n != strconv.Itoa(clients) {
			return fmt.Errorf("%s are; %v", n, err)
		}
		return nil
	})
}
