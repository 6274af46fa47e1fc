package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// load is what clients have done.
type load struct {
	next func(*rand.Rand) []string

	done, refused, failed atomic.Int64

	mu   sync.Mutex
	took []time.Duration // a sample
	last string          // error
}

const sampled = 100_000

func (l *load) note(took time.Duration) {
	l.done.Add(1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.took) < sampled {
		l.took = append(l.took, took)
	} else {
		l.took[rand.IntN(sampled)] = took
	}
}

func (l *load) fail(why string) {
	l.failed.Add(1)
	l.mu.Lock()
	l.last = why
	l.mu.Unlock()
}

// p99 returns what one command in a hundred took longer than.
func (l *load) p99() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.took) == 0 {
		return 0
	}
	slices.Sort(l.took)
	return l.took[len(l.took)*99/100]
}

// keys is how many names of each kind there are: the data doesn't grow.
const keys = 5_000

// otherTypes use the remaining types of values. "@" stands for a random key, and "#" for a small number.
var otherTypes = []string{
	"SADD set:@ m#", "SPOP set:@", "ZINCRBY zset:@ 1 m#", "ZPOPMAX zset:@", "PFADD visitors:@ #", "GEOADD places:@ # # m#",
	"HSETEX fields:@ PX #000 FIELDS 1 f# v", `JSON.SET doc:@ $ {"n":#,"text":"w#x@"}`, "PEXPIRE doc:@ #00", "FT.SEARCH docs w#x@",
	"TS.ADD series:@ * # RETENTION 60000 ON_DUPLICATE LAST LABELS n @", "BF.ADD bloom:@ #", "CF.ADDNX cuckoo:@ #",
	"VADD vectors:@ VALUES 2 # @ m#", "VREM vectors:@ m#", "FT.SUGADD words:@ w# 1", "FT.SUGDEL words:@ w#",
	"EVAL redis.pcall('CMS.INITBYDIM',KEYS[1],99,3)redis.call('CMS.INCRBY',KEYS[1],#,1) 1 counts:@",
	"EVAL redis.pcall('TOPK.RESERVE',KEYS[1],5)redis.call('TOPK.ADD',KEYS[1],#) 1 top:@",
	"EVAL redis.pcall('TDIGEST.CREATE',KEYS[1])redis.call('TDIGEST.ADD',KEYS[1],#) 1 digest:@",
}

// createIndex precedes the commands.
const createIndex = "FT.CREATE docs ON JSON PREFIX 1 doc: SCHEMA $.n AS n NUMERIC $.text AS text TEXT"

// command draws one of what applications do.
func command(r *rand.Rand) []string {
	k := strconv.Itoa(r.IntN(keys))
	switch r.IntN(12) {
	case 0, 1, 2:
		return []string{"SET", "string:" + k, strings.Repeat("x", 20+r.IntN(300))}
	case 3:
		return []string{"SET", "session:" + k, strings.Repeat("y", 100), "PX", strconv.Itoa(1 + r.IntN(20_000))}
	case 4:
		return []string{"INCR", "counter:" + k}
	case 5:
		return []string{"HSET", "hash:" + k, "f" + strconv.Itoa(r.IntN(20)), strconv.Itoa(r.IntN(1 << 30))}
	case 6:
		return []string{"EVAL", "redis.call('LPUSH',KEYS[1],ARGV[1]) redis.call('LTRIM',KEYS[1],0,20) return redis.call('LLEN',KEYS[1])", "1", "list:" + k, k}
	case 7:
		return []string{"XADD", "stream:" + k, "MAXLEN", "20", "*", "f", k}
	case 8:
		return []string{"DEL", "string:" + k}
	}
	return []string{"GET", "string:" + k}
}

// anyCommand is like command, with all types of values.
func anyCommand(r *rand.Rand) []string {
	if r.IntN(200) == 0 { // These names do not recur, so only expiry bounds their number.
		return []string{"EVAL", "for i = 1, 1000 do redis.call('SET', KEYS[1] .. i, 'v', 'PX', 500) end", "1", fmt.Sprintf("{%x}", r.Uint64())}
	}
	if r.IntN(4) > 0 {
		return command(r)
	}
	line := strings.ReplaceAll(otherTypes[r.IntN(len(otherTypes))], "@", strconv.Itoa(r.IntN(keys/10)))
	return strings.Fields(strings.ReplaceAll(line, "#", strconv.Itoa(1+r.IntN(30))))
}

// client works until ctx ends, with a new connection after some commands. Pipelines have up to depth commands.
func (l *load) client(ctx context.Context, c *harness.Cluster, seed uint64, depth, each int) {
	r := rand.New(rand.NewPCG(seed, 1))
	for ctx.Err() == nil {
		if err := l.session(ctx, c.Addr(r.IntN(c.Len())), r, depth, each); err != nil && ctx.Err() == nil {
			l.fail(err.Error())
			retry.Sleep(ctx, time.Duration(r.IntN(1000))*time.Millisecond) // who is turned away doesn't come back at once
		}
	}
}

func (l *load) session(ctx context.Context, addr string, r *rand.Rand, depth, each int) error {
	conn, err := wire.Dial(ctx, addr, time.Minute)
	if err != nil {
		return err
	}
	defer conn.Close()
	for range each {
		if ctx.Err() != nil {
			return nil
		}
		n := 1 + r.IntN(depth)
		for range n {
			conn.Send(l.next(r)...)
		}
		began := time.Now()
		if err := conn.Flush(); err != nil {
			return err
		}
		for range n {
			reply, err := conn.Receive()
			switch {
			case err != nil:
				return err
			case !reply.IsError(), strings.HasPrefix(string(reply.Str), "MOVED"):
				l.note(time.Since(began))
			case strings.HasPrefix(string(reply.Str), "TRYAGAIN"), strings.HasPrefix(string(reply.Str), "OVERLOADED"):
				l.refused.Add(1)
			default:
				l.fail(string(reply.Str))
			}
		}
	}
	return nil
}

// work has clients work for a time, or until ctx ends.
func work(ctx context.Context, c *harness.Cluster, next func(*rand.Rand) []string, clients, depth int, length time.Duration, meanwhile func(*load)) *load {
	ctx, cancel := context.WithTimeout(ctx, length)
	defer cancel()
	l := &load{next: next}
	var wg sync.WaitGroup
	for i := range clients {
		wg.Go(func() { l.client(ctx, c, uint64(i), depth, 10_000) })
	}
	if meanwhile != nil {
		meanwhile(l)
	}
	wg.Wait()
	return l
}

func (l *load) String() string {
	text := fmt.Sprintf("%d commands, p99 %v, %d refused, %d failed", l.done.Load(), l.p99().Round(time.Microsecond*100), l.refused.Load(), l.failed.Load())
	if l.last != "" {
		text += " (" + l.last + ")"
	}
	return text
}
