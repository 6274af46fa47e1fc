package lock

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	exit "github.com/quorate/quorate/internal/process"
	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/tool/backup"
)

// A fake is a scripted server and a program. It records what happens to both, and when.
type fake struct {
	// replies has a comma-separated list for each subcommand, whose last element repeats. WAIT is a
	// blocking ACQUIRE. An element is a reply, optionally followed by a delay.
	replies map[string]string
	runs    time.Duration  // When the main process exits with status 3. Zero means never.
	diesOf  syscall.Signal // The signal that ends the children. Zero means that there are none.

	mu       sync.Mutex
	began    time.Time
	holder   string
	events   []string
	deadline time.Time
	status   chan error
	done     chan struct{}
}

func (f *fake) record(event string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.events = append(f.events, fmt.Sprint(event, "@", time.Since(f.began).Seconds()))
}

func (f *fake) do(ctx context.Context, timeout time.Duration, args ...string) (respclient.Reply, error) {
	verb := args[1]
	if len(args) >= 7 {
		verb = "WAIT"
		f.record(verb + strings.Join(args[6:], ""))
	} else {
		f.record(verb)
	}
	f.mu.Lock()
	next, rest, more := strings.Cut(f.replies[verb], ",")
	if more {
		f.replies[verb] = rest
	}
	f.mu.Unlock()
	reply, after, _ := strings.Cut(next, " ")
	if delay, err := time.ParseDuration(after); err == nil {
		if timeout > 0 && timeout < delay {
			retry.Sleep(ctx, timeout)
			return respclient.Reply{}, context.DeadlineExceeded
		}
		if !retry.Sleep(ctx, delay) {
			return respclient.Reply{}, ctx.Err()
		}
	}
	switch reply {
	case "", "ok":
		return respclient.Reply{Kind: respclient.Integer, Text: []byte("7")}, nil
	case "0":
		return respclient.Reply{Kind: respclient.Integer, Text: []byte("0")}, nil
	case "null":
		return respclient.Reply{Kind: respclient.Null}, nil
	case "mine", "other":
		r := respclient.Reply{Kind: respclient.Array}
		for _, text := range []string{"holder", strings.Replace(reply, "mine", f.holder, 1), "token", "8"} {
			r.Elems = append(r.Elems, respclient.Reply{Text: []byte(text)})
		}
		return r, nil
	}
	return respclient.Reply{}, &backup.Refusal{Text: reply}
}

func (f *fake) start(_ context.Context, deadline time.Time, env ...string) error {
	f.record("start" + strings.TrimPrefix(env[1], "QUORATE_LEASE_TOKEN="))
	f.extend(deadline)
	if f.runs > 0 {
		time.AfterFunc(f.runs, func() {
			f.status <- programStatus(3)
			if f.diesOf == 0 {
				close(f.done)
			}
		})
	}
	return nil
}

func (f *fake) extend(deadline time.Time) { f.deadline = deadline }
func (f *fake) exited() <-chan error      { return f.status }
func (f *fake) gone() <-chan struct{}     { return f.done }
func (f *fake) remaining() []string       { return nil }
func (f *fake) spareDaemons()             {}
func (f *fake) askToExit()                { f.signal(syscall.SIGTERM) }
func (f *fake) kill() bool                { return f.signal(syscall.SIGKILL) }

func (f *fake) signal(sig syscall.Signal) bool {
	f.record(sig.String())
	if time.Now().After(f.deadline) {
		f.record("after the watchdog's deadline")
	}
	if sig == f.diesOf {
		close(f.done)
	}
	return sig == f.diesOf
}

// TestTimeline uses a TTL of 30 s, so requests time out after 3 s and are retried after 0.2 s.
func TestTimeline(t *testing.T) {
	type replies = map[string]string
	const s, term, kill = time.Second, syscall.SIGTERM, syscall.SIGKILL
	for name, c := range map[string]struct {
		options         Options
		replies         replies
		runs, interrupt time.Duration
		diesOf          syscall.Signal
		status          int
		want            string
	}{
		"renews every third, also after a signal": {
			replies: replies{"RENEW": "ok 1s"}, runs: 34 * s, interrupt: 5 * s, status: 3,
			want: "ACQUIRE@0 RENEW@0 start7@1 RENEW@10 RENEW@20 RENEW@30 RELEASE@35",
		},
		"deadline counts from sending": {
			replies: replies{"RENEW": "ok,ok 2s,ok 1h"}, diesOf: kill, status: statusLost,
			want: "ACQUIRE@0 RENEW@0 start7@0 RENEW@10 RENEW@20 RENEW@23.2 RENEW@26.4 RENEW@29.6 " +
				"RENEW@32.8 terminated@34 killed@37 RELEASE@37",
		},
		"failed renewals extend nothing": {
			replies: replies{"RENEW": "ok,UNCERTAIN 2.8s"}, diesOf: term, status: statusLost,
			want: "ACQUIRE@0 RENEW@0 start7@0 RENEW@10 RENEW@13 RENEW@16 RENEW@19 RENEW@22 terminated@24 RELEASE@24",
		},
		"short outage": {
			replies: replies{"RENEW": "ok,ok 1h,CLUSTERDOWN,ok", "RELEASE": "UNCERTAIN,0"}, runs: 30 * s, status: 3,
			want: "ACQUIRE@0 RENEW@0 start7@0 RENEW@10 RENEW@13.2 RENEW@13.4 RENEW@23.4 RELEASE@30 RELEASE@30.2",
		},
		"no grace after the lease has ended": {
			replies: replies{"RENEW": "ok,LEASELOST"}, diesOf: kill, status: statusLost,
			want: "ACQUIRE@0 RENEW@0 start7@0 RENEW@10 killed@10 RELEASE@10",
		},
		"children end before the release": {
			runs: s, diesOf: kill, status: 3, want: "ACQUIRE@0 RENEW@0 start7@0 terminated@4 killed@7 RELEASE@7",
		},
		"survivors prevent the release": {
			runs: s, diesOf: -1, status: 3, want: "ACQUIRE@0 RENEW@0 start7@0 terminated@4 killed@7",
		},
		"renews while children finish": {
			runs: 9 * s, diesOf: term, status: 3, want: "ACQUIRE@0 RENEW@0 start7@0 RENEW@10 terminated@12 RELEASE@12",
		},
		"the release finds the lease ended": {
			replies: replies{"RELEASE": "BUSY,0"}, runs: s, status: statusLost,
			want: "ACQUIRE@0 RENEW@0 start7@0 RELEASE@1 RELEASE@1.2",
		},
		"keeps its place in the queue": {
			replies: replies{"ACQUIRE": "null", "INFO": "other", "WAIT": "null 5.1s,ok 2s"}, runs: s, status: 3,
			want: "ACQUIRE@0 INFO@0 WAIT15000RESUME@0 INFO@3 WAIT15000RESUME@5 INFO@6 " +
				"RENEW@7 start7@7 RELEASE@8",
		},
		"the earlier wait is granted": {
			replies: replies{"ACQUIRE": "null", "INFO": "other", "WAIT": "ok 5.5s,null"},
			runs:    s, status: 3,
			want: "ACQUIRE@0 INFO@0 WAIT15000RESUME@0 INFO@3 WAIT15000RESUME@5 " +
				"RENEW@5.5 start7@5.5 RELEASE@6.5",
		},
		"the last wait ends at the limit": {
			options: Options{Wait: 16 * s}, status: statusTaken,
			replies: replies{"ACQUIRE": "null", "INFO": "other", "WAIT": "null 5.1s,null 11s"},
			want: "ACQUIRE@0 INFO@0 WAIT15000RESUME@0 INFO@3 WAIT11000RESUME@5 " +
				"INFO@6 INFO@9 INFO@12 INFO@15 ACQUIRE@16.2 INFO@16.2 INFO@16.2",
		},
		"feature level 7": {
			replies: replies{"ACQUIRE": "null", "INFO": "other", "WAIT": "ERR,ok 7s"},
			runs:    s, status: 3,
			want: "ACQUIRE@0 INFO@0 WAIT15000RESUME@0 ACQUIRE@0.2 INFO@0.2 WAIT0@0.2 " +
				"INFO@3.2 INFO@6.2 RENEW@7.2 start7@7.2 RELEASE@8.2",
		},
		"waits while writes are refused": {
			replies: replies{"ACQUIRE": "OOM 2.8s,OOM 2.8s,NOREPLICAS,MISCONF,BUSY,ok"},
			runs:    s, status: 3,
			want: "ACQUIRE@0 ACQUIRE@3 ACQUIRE@6 ACQUIRE@6.2 ACQUIRE@6.4 ACQUIRE@6.6 " +
				"RENEW@6.6 start7@6.6 RELEASE@7.6",
		},
		"refused writes with --no-wait": {
			options: Options{NoWait: true}, replies: replies{"ACQUIRE": "OOM 2.8s"}, status: 1,
			want: "ACQUIRE@0 ACQUIRE@3 INFO@5.8",
		},
		"refused writes with --wait": {
			options: Options{Wait: 2 * s}, replies: replies{"ACQUIRE": "OOM 2.8s"}, status: 1,
			want: "ACQUIRE@0 INFO@2.8",
		},
		"node hangs during the wait": {
			replies: replies{"ACQUIRE": "null,ok", "INFO": "other,other 1h", "WAIT": "ok 1h"}, runs: s, status: 3,
			want: "ACQUIRE@0 INFO@0 WAIT15000RESUME@0 INFO@3 WAIT15000RESUME@5 " +
				"ACQUIRE@6.2 RENEW@6.2 start7@6.2 RELEASE@7.2",
		},
		"adopts its own uncertain grant": {
			options: Options{NoWait: true}, replies: replies{"ACQUIRE": "UNCERTAIN,null", "INFO": "mine"}, runs: s, status: 3,
			want: "ACQUIRE@0 ACQUIRE@0.2 INFO@0.2 RENEW@0.2 start8@0.2 RELEASE@1.2",
		},
		"adopts no other grant": {
			options: Options{NoWait: true}, replies: replies{"ACQUIRE": "UNCERTAIN,null", "INFO": "other"}, status: statusTaken,
			want: "ACQUIRE@0 ACQUIRE@0.2 INFO@0.2 INFO@0.2",
		},
		"grant ends before the first renewal": {
			replies: replies{"RENEW": "LEASELOST,ok"}, runs: s, status: 3,
			want: "ACQUIRE@0 RENEW@0 ACQUIRE@0.2 RENEW@0.2 start7@0.2 RELEASE@1.2",
		},
		"wait times out": {
			options: Options{Wait: 2 * s}, replies: replies{"ACQUIRE": "null", "INFO": "other", "WAIT": "UNBLOCKED 0.8s,null 1s"}, status: statusTaken,
			want: "ACQUIRE@0 INFO@0 WAIT2000RESUME@0 ACQUIRE@1 INFO@1 WAIT1000RESUME@1 ACQUIRE@2.2 INFO@2.2 INFO@2.2",
		},
		"interrupted during the grant": {
			replies: replies{"ACQUIRE": "ok 2s", "INFO": "mine"}, interrupt: s, status: 1, want: "ACQUIRE@0 INFO@1 RELEASE@1",
		},
		"permanent error": {replies: replies{"ACQUIRE": "NOPERM"}, status: 1, want: "ACQUIRE@0 INFO@0"},
		"server stays down": {
			replies: replies{"ACQUIRE": "ok 1h"}, status: 1, want: "ACQUIRE@0 ACQUIRE@3.2 INFO@6.2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := &fake{replies: c.replies, runs: c.runs, diesOf: c.diesOf, began: time.Now(),
					status: make(chan error, 1), done: make(chan struct{})}
				c.options.TTL, c.options.Grace, c.options.Access.Timeout = 30*s, 3*s, 5*s
				l := newLease(f, c.options)
				f.holder = l.holder
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if c.interrupt > 0 {
					time.AfterFunc(c.interrupt, cancel)
				}
				if err := run(ctx, l, f, io.Discard); err == nil || exit.ExitStatus(err) != c.status {
					t.Errorf("got %v, want exit status %d", err, c.status)
				}
				synctest.Wait()
				if got := strings.Join(f.events, " "); got != c.want {
					t.Errorf("\n got %s\nwant %s", got, c.want)
				}
			})
		})
	}
}

func TestWatchdogDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		clock := func() time.Duration { return time.Since(began) }
		r, w := io.Pipe()
		defer w.Close()
		time.AfterFunc(time.Second, func() { fmt.Fprintln(w, int64(9*time.Second)) })
		time.AfterFunc(8*time.Second, func() { fmt.Fprintln(w, int64(12*time.Second)) })
		if !awaitDeadline(r, 2*time.Second, clock, nil) || clock() != 12*time.Second {
			t.Errorf("returned after %v, want 12s", clock())
		}
		began = time.Now()
		if !awaitDeadline(strings.NewReader(""), time.Hour, clock, nil) || clock() != 0 {
			t.Errorf("returned %v after the end of the input, want immediately", clock())
		}
	})
}
