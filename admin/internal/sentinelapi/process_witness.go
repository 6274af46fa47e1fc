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

// This file connects a standalone Sentinel (Process) to a server that it monitors. Quorate elects
// primaries with Raft, so the Sentinel takes part in failovers by joining the server as a witness:
// a node that votes but serves no data. Joining is retried, because the Sentinel may start while
// the server is unreachable. The embedded service turns what the witness sees into Sentinel events.

// watched is one server that a Process monitors. It owns the witness that joins this server.
type watched struct {
	service
	p             *processCore
	name          string
	place         int // The index within the process, which selects the peer port.
	member        atomic.Pointer[node.Node]
	resolvedAddrs atomic.Pointer[[]string] // The addresses of the configured host.
	gone          atomic.Bool              // Set by SENTINEL REMOVE.
	cancel        context.CancelFunc
	done          chan struct{}
	wg            sync.WaitGroup
}

// retryJoin is the delay between attempts to join a server.
const retryJoin = time.Second

// run joins the server and monitors it until ctx is done. If the server has removed the witness
// while it was offline, run joins again with a new one.
func (w *watched) run(ctx context.Context) {
	for ctx.Err() == nil {
		n := w.join(ctx)
		if n == nil {
			return
		}
		err := w.participate(ctx, n)
		if w.gone.Load() || ctx.Err() == nil {
			err = errors.Join(err, w.p.o.Forget(w.name))
		}
		if err != nil {
			w.p.o.Log(true, fmt.Sprintf("%s: closing the node: %v", w.name, err))
			return
		}
	}
}

// participate monitors the server through n until ctx is done or n is removed, and then closes n.
func (w *watched) participate(ctx context.Context, n *node.Node) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	n.Answer(w.serve)
	w.member.Store(n)
	w.wg.Go(func() { w.keepRoles(ctx) }) // Both goroutines stop with ctx.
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

// join retries until it has a witness, or returns nil when ctx is done. It logs an error when it
// first occurs, and then once a minute.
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
		w.reportUnreachable()
		if !retry.Sleep(ctx, retryJoin) {
			return nil
		}
	}
}

// reportUnreachable reports once that a server that was never reached is down.
func (w *watched) reportUnreachable() {
	v, _ := w.view()
	w.mu.Lock()
	first := w.since.IsZero() && v.master.node != nil && !v.master.down.IsZero()
	if first {
		w.since = v.now
	}
	w.mu.Unlock()
	if first {
		w.p.report(w.name, []event{{"+sdown", w.ofMaster(v.master.node, "")}})
	}
}

// settings implements serviceOwner.
func (w *watched) settings() serviceSettings {
	m := w.p.conf().Master(w.name)
	if m == nil { // The server is being removed.
		m = config.NewSentinelMaster(w.name, "?", 0, 1)
	}
	var resolvedAddrs []string
	if a := w.resolvedAddrs.Load(); a != nil {
		resolvedAddrs = *a
	}
	return serviceSettings{host: m.Host, port: m.Port, resolvedAddrs: resolvedAddrs, quorum: m.Quorum, parallelSyncs: m.ParallelSyncs, askEvery: w.p.times.get("ping-period"),
		downAfter: time.Duration(m.DownAfter) * time.Millisecond, failoverTimeout: time.Duration(m.FailoverTimeout) * time.Millisecond,
		notificationScript: m.NotificationScript, clientReconfigScript: m.ClientReconfigScript}
}

// names implements serviceOwner.
func (w *watched) names() []string { return []string{w.name} }

// learn implements serviceOwner. A Process knows only its configured names.
func (w *watched) learn([]string) {}

// hostnames implements serviceOwner.
func (w *watched) hostnames() bool { return w.p.conf().AnnounceHostnames }

// identity implements serviceOwner.
func (w *watched) identity() peerStatus {
	s := w.p.conf()
	a := peerStatus{Port: int(w.p.o.Config.Current().ClientPort()), Sentinel: s.ID, Host: s.AnnounceIP, Run: w.p.o.RunID}
	if s.AnnouncePort != 0 {
		a.Port = s.AnnouncePort
	}
	if srv := w.p.clients.Load(); srv != nil {
		a.Listened = srv.Listened(switchMaster)
	}
	return a
}

// publish implements serviceOwner.
func (w *watched) publish(events []event) { w.p.report(w.name, events) }
