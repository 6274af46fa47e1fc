package cluster

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/wire"
)

// TestNoQuorum pauses two of three nodes. The third must not act as if it had a quorum.
func TestNoQuorum(t *testing.T) {
	t.Parallel()
	c := e2e.StartCluster(t)
	own := e2e.Shards(t, c)
	h := own[0]
	key := h.Key("alone", 0)
	counter := h.Key("counter", 0)
	e2e.Text(t, c.Addr(0), "SET", key, "0")
	e2e.Text(t, c.Addr(0), "SET", counter, "0")
	reader, writer := e2e.Dial(t, c.Addr(0), e2e.ReplyTimeout), e2e.Dial(t, c.Addr(0), e2e.ReplyTimeout)

	const bound = 5 * time.Second
	allowed, done := map[string]bool{"0": true}, 0
	for round := range e2e.Scaled(2, 1) {
		// This writer is active when the other nodes are paused.
		stop, stopped := make(chan struct{}), make(chan struct{})
		sure, unsure := 0, 0
		go func() { // ends when stop closes; stopped is waited for
			defer close(stopped)
			for {
				select {
				case <-stop:
					return
				default:
				}
				r, err := writer.Do("INCR", counter)
				if err != nil {
					t.Errorf("INCR on the leader that is left: %v", err)
					return
				}
				switch out, err := e2e.Classify(r); {
				case err != nil:
					t.Error(err)
				case out == e2e.Acked:
					sure++
				case out == e2e.Unknown:
					unsure++
				}
			}
		}()
		e2e.Pause(t, c, 1, 2)
		writes, reads := map[string]int{}, map[string]int{}
		// The total exceeds the disk watchdog's timeout for one operation.
		for i := range e2e.Scaled(4, 2) {
			value := fmt.Sprintf("%d.%d", round, i)
			began := time.Now()
			r, err := reader.Do("SET", key, value)
			e2e.Must(t, err)
			if took := time.Since(began); took > bound {
				flaky.Errorf(t, "a write without a quorum took %v", took)
			}
			switch out, err := e2e.Classify(r); {
			case err != nil:
				t.Error(err)
			case out == e2e.Acked:
				t.Errorf("a write without a quorum: %s", r.Str)
			case out == e2e.Unknown:
				allowed[value] = true
			}
			writes[e2e.Class(string(r.Str), "")]++
			began = time.Now()
			r, err = reader.Do("GET", key)
			e2e.Must(t, err)
			if took := time.Since(began); took > bound {
				flaky.Errorf(t, "a read without a quorum took %v", took)
			}
			if !strings.HasPrefix(string(r.Str), "CLUSTERDOWN") {
				t.Errorf("a read without a quorum: %q", r.Raw)
			}
			reads[e2e.Class(string(r.Str), "")]++
		}
		close(stop)
		<-stopped
		t.Logf("without a quorum: writes %v, reads %v, counter %d sure, %d unsure", writes, reads, sure, unsure)
		if info := e2e.Text(t, c.Addr(0), "CLUSTER", "INFO"); !strings.Contains(info, "cluster_state:fail") {
			t.Errorf("CLUSTER INFO without a quorum:\n%.300s", info)
		}
		e2e.Resume(t, c, 1, 2)
		e2e.Shards(t, c)
		cl := e2e.NewClient(c.Addrs(), e2e.ReplyTimeout, e2e.NewRand(t))
		r, err := cl.Read("GET", key)
		e2e.Must(t, err)
		if !allowed[string(r.Str)] {
			t.Errorf("the value is %q, none of those whose writes were uncertain: %v", r.Str, allowed)
		}
		allowed = map[string]bool{string(r.Str): true}
		r, err = cl.Read("GET", counter)
		e2e.Must(t, err)
		n, err := strconv.Atoi(string(r.Str))
		e2e.Must(t, err)
		if n < done+sure || n > done+sure+unsure {
			t.Errorf("the counter is %d; %d before, %d sure, %d unsure", n, done, sure, unsure)
		}
		done = n
		r, err = cl.Read("SET", key, "healed "+strconv.Itoa(round))
		e2e.Must(t, err)
		allowed = map[string]bool{"healed " + strconv.Itoa(round): true}
		cl.Close()
	}
	e2e.AwaitEqualReplicas(t, c)
}

// TestPausedLeader pauses a leader during writes. When it resumes, its replies must be consistent
// with what the other nodes did meanwhile, and it must not serve stale reads.
func TestPausedLeader(t *testing.T) {
	t.Parallel()
	c := e2e.StartCluster(t)
	for round := range e2e.Scaled(4, 1) {
		own := e2e.Shards(t, c)
		victim := own[round%c.Len()]
		addr := c.Addr(victim.Node)
		others := make([]string, 0, 2)
		for i := range c.Len() {
			if i != victim.Node {
				others = append(others, c.Addr(i))
			}
		}
		key := victim.Key("paused", round)
		// Leadership may still be moving to the preferred node.
		e2e.Eventually(t, "the leader takes a write", func() error {
			if r, err := e2e.Ask(addr, "SET", key, "old"); err != nil || string(r.Str) != "OK" {
				return fmt.Errorf("%q, %v", r.Raw, err)
			}
			return nil
		})

		// These writers stay connected to the original leader.
		const writers = 8
		var mu sync.Mutex
		answers := map[string]int{}
		var results [writers]struct{ sure, unsure int }
		var wg sync.WaitGroup
		stop := make(chan struct{})
		begun := make(chan struct{}, writers)
		for w := range writers {
			wg.Add(1)
			conn := e2e.Dial(t, addr, e2e.Timeout)
			counter := victim.Key(fmt.Sprint("count", round), w)
			go func() { // ends when stop closes; waited for below
				defer wg.Done()
				for i := 0; ; i++ {
					select {
					case <-stop:
						return
					default:
					}
					r, err := conn.Do("INCR", counter)
					if err != nil {
						t.Errorf("INCR on a leader that was paused: %v", err)
						return
					}
					out, err := e2e.Classify(r)
					if err != nil {
						t.Error(err)
					}
					switch out {
					case e2e.Acked:
						results[w].sure++
					case e2e.Unknown:
						results[w].unsure++
					}
					mu.Lock()
					if out != e2e.Acked {
						answers[e2e.Class(string(r.Str), "")]++
					}
					mu.Unlock()
					if i == 20 {
						begun <- struct{}{}
					}
				}
			}()
		}
		for range writers {
			<-begun
		}
		e2e.Pause(t, c, victim.Node)
		paused := time.Now()
		// These commands wait in the paused leader's socket buffer.
		late := e2e.Dial(t, addr, e2e.Timeout)
		late.Send("GET", key)
		late.Send("SET", key, "late")
		e2e.Must(t, late.Flush())
		readers := make([]*wire.Conn, 4)
		for i := range readers {
			readers[i] = e2e.Dial(t, addr, e2e.Timeout)
			readers[i].Send("GET", key)
			e2e.Must(t, readers[i].Flush())
		}
		// The other nodes elect a leader, which acknowledges a new value. Do not send this write to
		// the paused node, which could execute it later.
		e2e.Eventually(t, "another leader takes a write", func() error {
			var last error
			for _, other := range others {
				r, err := e2e.Ask(other, "SET", key, "new")
				if err == nil && string(r.Str) == "OK" {
					return nil
				}
				last = errors.Join(last, err, fmt.Errorf("%s: %q", other, r.Raw))
			}
			return last
		})
		cl := e2e.NewClient(others, time.Second, e2e.NewRand(t))
		replaced := time.Since(paused)
		e2e.Resume(t, c, victim.Node)
		resumed := time.Now()
		get, err := late.Receive()
		e2e.Must(t, err)
		set, err := late.Receive()
		e2e.Must(t, err)
		heard := []string{e2e.Class(string(get.Str), "null")}
		checkRead := func(r wire.Reply, also string) {
			t.Helper()
			if !r.IsError() && string(r.Str) != "new" && string(r.Str) != also {
				t.Errorf("a stale read on a leader that was paused: %q", r.Raw)
			}
		}
		checkRead(get, "new")
		outcome, err := e2e.Classify(set)
		if err != nil {
			t.Error(err)
		}
		for _, conn := range readers {
			r, err := conn.Receive()
			e2e.Must(t, err)
			checkRead(r, "late")
			heard = append(heard, e2e.Class(string(r.Str), "null"))
		}
		close(stop)
		wg.Wait()
		t.Logf("round %d: its writers heard %v, its readers %v, the late write %q", round, answers, heard, set.Raw)
		e2e.Shards(t, c)
		t.Logf("round %d: replaced after %v, leads again %v after it went on", round, replaced, time.Since(resumed))
		r, err := cl.Read("GET", key)
		e2e.Must(t, err)
		switch got := string(r.Str); {
		case got == "new" && outcome != e2e.Acked, got == "late" && outcome != e2e.Refused:
		default:
			t.Errorf("the value is %q, the late write was answered with %q", got, set.Raw)
		}
		for w, res := range results {
			r, err := cl.Read("GET", victim.Key(fmt.Sprint("count", round), w))
			e2e.Must(t, err)
			if n, _ := strconv.Atoi(string(r.Str)); n < res.sure || n > res.sure+res.unsure {
				t.Errorf("counter %d is %d; %d sure, %d unsure", w, n, res.sure, res.unsure)
			}
		}
		cl.Close()
	}
	e2e.AwaitEqualReplicas(t, c)
}
