package sentinelapi

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/transport"
)

// A standalone Sentinel starts like Redis's: redis-server sentinel.conf --sentinel. It joins each
// configured server as a witness, a node that votes but serves no data. Two data nodes and one
// Sentinel thus keep a majority if any one fails. Raft chooses the primary. The configured timeouts
// and quorum determine when it is reported as down, and how many Sentinels must agree.
//
// While a server is unreachable or refuses the witness, the Sentinel retries and answers from its
// configuration.

// Process is a standalone Sentinel. It is safe for concurrent use.
type Process struct {
	processCore

	ctx  context.Context // Done after Close.
	stop context.CancelFunc
	wg   sync.WaitGroup // One goroutine per monitored server, and one for persist.

	changing sync.Mutex // Serializes configuration changes.

	mu      sync.Mutex
	watched map[string]*watched // By service name.
}

// ProcessOptions configures a Process.
type ProcessOptions struct {
	Host
	// ACL and Shutdown are the table entries of these commands. SHUTDOWN gets another handler.
	ACL, Shutdown transport.Command
	// Stop starts an orderly shutdown and returns immediately.
	Stop func()
	// Join returns a witness that has joined the server m, or is joining it. place is the server's
	// index within the process.
	Join func(ctx context.Context, m *config.SentinelMaster, place int) (*node.Node, error)
	// Forget moves aside the files of a witness that was closed permanently.
	Forget func(name string) error
	// Log writes a line in the wording of Redis Sentinel. If loud is set, it is a warning.
	Log func(loud bool, line string)
}

// NewProcess returns a Sentinel that monitors nothing until Start is called.
func NewProcess(o ProcessOptions) *Process {
	p := &Process{watched: map[string]*watched{}}
	p.o, p.dirty = o, make(chan struct{}, 1)
	p.ctx, p.stop = context.WithCancel(context.Background())
	p.times.reset()
	p.scripts = &scripts{times: &p.times, notify: p.notify}
	return p
}

// Start starts monitoring the configured servers and publishing events to the clients of srv. It
// fails if the configuration file cannot be written.
func (p *Process) Start(srv *transport.Server) error {
	p.clients.Store(srv)
	if p.conf().ID == "" {
		id := p.o.RunID
		if err := p.change(func(s *config.Sentinel) error { s.ID = id; return nil }); err != nil {
			return err
		}
	}
	p.o.Log(true, "Sentinel ID is "+p.conf().ID)
	if len(p.conf().Masters) == 0 {
		p.o.Log(true, `this Sentinel monitors nothing: its file has no "sentinel monitor NAME ADDRESS PORT QUORUM" line. Add one with SENTINEL MONITOR`)
	}
	p.wg.Go(p.persist)
	for _, m := range p.conf().Masters {
		p.watch(m)
	}
	return nil
}

// Close stops all background work. It does not close client sessions.
func (p *Process) Close() {
	p.stop()
	p.wg.Wait()
	p.scripts.close()
}

// change edits the configuration and saves it. If edit fails, nothing changes. If saving fails, the
// change still takes effect, as in Redis.
func (p *Process) change(edit func(*config.Sentinel) error) error {
	p.changing.Lock()
	defer p.changing.Unlock()
	next := p.conf().Clone()
	if err := edit(next); err != nil {
		return err
	}
	return p.writeLocked(next)
}

// errNotWritten is the reply when the file can't be written.
var errNotWritten = errors.New("Failed to save config file. Check server logs.")

func (p *Process) writeLocked(next *config.Sentinel) error {
	if err := p.o.Config.SetSentinel(next); err != nil {
		p.o.Log(true, "WARNING: Sentinel was not able to save the new configuration on disk!!!: "+err.Error())
		return errNotWritten
	}
	p.o.Log(false, "Sentinel new configuration saved on disk")
	return nil
}

// watch starts monitoring a server.
func (p *Process) watch(m *config.SentinelMaster) {
	w := &watched{p: &p.processCore, name: m.Name, done: make(chan struct{})}
	w.process, w.started = w, time.Now()
	w.node = w.member.Load
	ctx, cancel := context.WithCancel(p.ctx)
	w.cancel = cancel
	p.mu.Lock()
	for p.placeTaken(w.place) {
		w.place++
	}
	p.watched[m.Name] = w
	p.mu.Unlock()
	p.report(w.name, []event{{"+monitor", plainText(fmt.Sprintf("master %s %s %d quorum %d", m.Name, m.Host, m.Port, m.Quorum))}})
	p.wg.Go(func() { // Owned by the Process. Stops with ctx.
		defer close(w.done)
		w.run(ctx)
	})
}

// placeTaken reports whether a monitored server has the given index. The caller holds p.mu.
func (p *Process) placeTaken(place int) bool {
	for _, w := range p.watched {
		if w.place == place {
			return true
		}
	}
	return false
}

// forget stops monitoring a server and waits until its witness is closed.
func (p *Process) forget(name string) {
	p.mu.Lock()
	w := p.watched[name]
	delete(p.watched, name)
	p.mu.Unlock()
	if w != nil {
		w.gone.Store(true)
		w.cancel()
		<-w.done // The name may be reused at once.
	}
}

// find implements catalog.
func (p *Process) find(name string) *service {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w := p.watched[name]; w != nil {
		return &w.service
	}
	return nil
}

// all implements catalog.
func (p *Process) all() (all []namedService) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, w := range p.watched {
		all = append(all, namedService{name, &w.service})
	}
	slices.SortFunc(all, func(a, b namedService) int { return strings.Compare(a.name, b.name) })
	return all
}

// id implements catalog.
func (p *Process) id() string { return p.conf().ID }

// persist saves topology changes to the configuration file until the process closes.
func (p *Process) persist() {
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-p.dirty:
		}
		p.changing.Lock()
		if next := p.conf().Clone(); p.recordTopology(next) {
			_ = p.writeLocked(next) // The error is logged, and the next change retries.
		}
		p.changing.Unlock()
	}
}

// recordTopology stores the known nodes and epochs in s, and reports whether any changed.
func (p *Process) recordTopology(s *config.Sentinel) (changed bool) {
	for _, of := range p.all() {
		m := s.Master(of.name)
		if m == nil || of.node() == nil {
			continue
		}
		v, known := of.view()
		if !known || v.master.node.ID == "" {
			continue
		}
		tls := p.overTLS(nil)
		at := func(host string, port int, id string) config.SentinelPeer {
			return config.SentinelPeer{Host: host, Port: port, ID: id}
		}
		next := *m
		if host, port := of.clientAddr(v.master.node, tls); !of.isAt(v.master.node, m.Host, m.Port) {
			next.Host, next.Port = host, port
		}
		next.ConfigEpoch, next.LeaderEpoch = v.epoch, v.epoch
		next.Replicas, next.Sentinels = nil, nil
		for _, r := range v.replicas() {
			host, port := of.clientAddr(r.node, tls)
			next.Replicas = append(next.Replicas, at(host, port, ""))
		}
		for _, o := range v.otherSentinels() {
			host, port := of.sentinelAddr(o.node, &o.peerStatus, tls)
			next.Sentinels = append(next.Sentinels, at(host, port, sentinelID(&o, "", nil)))
		}
		if next.Host != m.Host || next.Port != m.Port || next.ConfigEpoch != m.ConfigEpoch || !slices.Equal(next.Replicas, m.Replicas) || !slices.Equal(next.Sentinels, m.Sentinels) {
			*m, changed = next, true
		}
		s.CurrentEpoch = max(s.CurrentEpoch, v.epoch)
	}
	return changed
}

// Dir returns the data directory of the witness for the named server. By default, it contains the
// Sentinel's ID, so that several Sentinels can share a working directory.
func Dir(s *config.Settings, name string) string {
	base := s.DataPath()
	if s.DataDir == "" {
		base = s.Path("quorate-sentinel-" + s.Sentinel.ID[:8])
	}
	return filepath.Join(base, "master-"+url.PathEscape(name))
}
