package sentinelapi

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node"
)

// watched is one server that is watched.
type watched struct {
	service
	p       *processCore
	name    string
	place   int // numbers the servers of the process: their ports for nodes differ by it
	member  atomic.Pointer[node.Node]
	leadsTo atomic.Pointer[[]string] // the addresses of the host in the file
	gone    atomic.Bool              // SENTINEL REMOVE
	cancel  context.CancelFunc
	done    chan struct{}
	wg      sync.WaitGroup
}

// retryJoin is how long the process waits before it asks a server again to take it in.
const retryJoin = time.Second

// run belongs to the server's nodes and looks at them until ctx ends. If they have removed its node while that was away, it
// begins anew with another one.
func (w *watched) run(ctx context.Context) {
	for ctx.Err() == nil {
		n := w.join(ctx)
		if n == nil {
			return
		}
		err := w.belong(ctx, n)
		if w.gone.Load() || ctx.Err() == nil {
			err = errors.Join(err, w.p.o.Forget(w.name))
		}
		if err != nil {
			w.p.o.Log(true, fmt.Sprintf("%s: closing the node: %v", w.name, err))
			return
		}
	}
}

// belong looks at the nodes that n belongs to until ctx ends or they have removed it.
func (w *watched) belong(ctx context.Context, n *node.Node) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	n.Answer(w.serve)
	w.member.Store(n)
	w.wg.Go(func() { w.keepRoles(ctx) }) // both stop with ctx
	w.wg.Go(func() {
		select {
		case <-n.Removal.MemberRemoved():
			cancel()
		case <-ctx.Done():
		}
	})
	w.service.watch(ctx)
	w.wg.Wait()
	w.member.Store(nil)
	return n.Close()
}

// join tries until the process has a node there, nil if ctx ends before. A reason is logged when it is a new one, and again
// each minute.
func (w *watched) join(ctx context.Context) *node.Node {
	said, when := "", time.Time{}
	for {
		m := w.p.conf().Master(w.name)
		if m == nil {
			return nil
		}
		w.resolve(ctx, m.Host)
		n, err := w.p.o.Join(ctx, m, w.place)
		if err == nil {
			return n
		}
		if ctx.Err() != nil {
			return nil
		}
		if text := err.Error(); text != said || time.Since(when) > time.Minute {
			said, when = text, time.Now()
			w.p.o.Log(true, fmt.Sprintf("cannot monitor master %s %s %d yet: %s", m.Name, m.Host, m.Port, text))
		}
		w.unseen()
		if !retry.Sleep(ctx, retryJoin) {
			return nil
		}
	}
}

// unseen reports once that a server that was never reached is down.
func (w *watched) unseen() {
	v, _ := w.view()
	w.mu.Lock()
	first := w.since.IsZero() && v.master.node != nil && !v.master.down.IsZero()
	if first {
		w.since = v.now
	}
	w.mu.Unlock()
	if first {
		w.p.report(w.name, []sentinelEvent{{"+sdown", w.ofMaster(v.master.node, "")}})
	}
}

// settings implements sentinelProcess.
func (w *watched) settings() serviceSettings {
	m := w.p.conf().Master(w.name)
	if m == nil { // it is being forgotten
		m = config.NewSentinelMaster(w.name, "?", 0, 1)
	}
	var leadsTo []string
	if a := w.leadsTo.Load(); a != nil {
		leadsTo = *a
	}
	return serviceSettings{host: m.Host, port: m.Port, leadsTo: leadsTo, quorum: m.Quorum, parallelSyncs: m.ParallelSyncs, askEvery: w.p.times.get("ping-period"),
		downAfter: time.Duration(m.DownAfter) * time.Millisecond, failoverTimeout: time.Duration(m.FailoverTimeout) * time.Millisecond,
		notificationScript: m.NotificationScript, clientReconfigScript: m.ClientReconfigScript}
}

// names implements sentinelProcess.
func (w *watched) names() []string { return []string{w.name} }

// learn implements sentinelProcess: the names are those of the file.
func (w *watched) learn([]string) {}

// hostnames implements sentinelProcess.
func (w *watched) hostnames() bool { return w.p.conf().AnnounceHostnames }

// itself implements sentinelProcess.
func (w *watched) itself() sentinelAnswer {
	s := w.p.conf()
	a := sentinelAnswer{Port: int(w.p.o.Config.Current().ClientPort()), Sentinel: s.ID, Host: s.AnnounceIP, Run: w.p.o.RunID}
	if s.AnnouncePort != 0 {
		a.Port = s.AnnouncePort
	}
	if srv := w.p.clients.Load(); srv != nil {
		a.Listened = srv.Listened(switchMaster)
	}
	return a
}

// publish implements sentinelProcess.
func (w *watched) publish(events []sentinelEvent) { w.p.report(w.name, events) }
