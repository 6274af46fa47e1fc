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

// A process that only watches, started as Redis's Sentinel: redis-server sentinel.conf --sentinel. For each server that its
// file names it is a witness: a node that belongs to that server's, votes when they elect their leader, and has no data. So
// two servers and one such process are a majority when one of them fails. Who leads is decided there; what stands in the
// file as times and quorum says when a server is reported as down, and how many must say so.
//
// As long as a server can't be reached or doesn't take the process in, that goes on trying, and answers by its configuration.

// Process is such a process. Safe for concurrent use.
type Process struct {
	processCore

	ctx  context.Context // ends with the process
	stop context.CancelFunc
	wg   sync.WaitGroup // one goroutine for each server that is watched, one that writes the file

	changing sync.Mutex // held while the configuration changes

	mu      sync.Mutex
	watched map[string]*watched // by name
}

// ProcessOptions are what a process that watches needs.
type ProcessOptions struct {
	Host
	// ACL and Shutdown are the table entries of these commands. SHUTDOWN gets another handler.
	ACL, Shutdown transport.Command
	// Stop starts an orderly shutdown and returns immediately.
	Stop func()
	// Join returns a node that belongs to a server's, or is going to. place numbers the servers of the process.
	Join func(ctx context.Context, m *config.SentinelMaster, place int) (*node.Node, error)
	// Forget puts aside what a node has on the disk that was closed for good.
	Forget func(name string) error
	// Log takes the lines that people know from Redis: loud ones are warnings.
	Log func(loud bool, line string)
}

// NewProcess returns a process that watches nothing before Start.
func NewProcess(o ProcessOptions) *Process {
	p := &Process{watched: map[string]*watched{}}
	p.o, p.dirty = o, make(chan struct{}, 1)
	p.ctx, p.stop = context.WithCancel(context.Background())
	p.times.reset()
	p.scripts = &scripts{times: &p.times, notify: p.say}
	return p
}

// Start begins to watch what the file names, and to publish events to the clients of srv. An error says that the file can't be written.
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
	p.wg.Go(p.keep)
	for _, m := range p.conf().Masters {
		p.watch(m)
	}
	return nil
}

// Close ends all that the process does, but for its clients' sessions.
func (p *Process) Close() {
	p.stop()
	p.wg.Wait()
	p.scripts.close()
}

// change changes what the file says, and writes it. The error is about the writing: the change is in force nevertheless,
// as in Redis. One of edit changes nothing.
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

// watch begins to watch a server.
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
	p.report(w.name, []sentinelEvent{{"+monitor", plainText(fmt.Sprintf("master %s %s %d quorum %d", m.Name, m.Host, m.Port, m.Quorum))}})
	p.wg.Go(func() { // owned by the process; stops with ctx
		defer close(w.done)
		w.run(ctx)
	})
}

// placeTaken reports whether one of the servers has a number. The caller holds p.mu.
func (p *Process) placeTaken(place int) bool {
	for _, w := range p.watched {
		if w.place == place {
			return true
		}
	}
	return false
}

// forget ends the watching of a server.
func (p *Process) forget(name string) {
	p.mu.Lock()
	w := p.watched[name]
	delete(p.watched, name)
	p.mu.Unlock()
	if w != nil {
		w.gone.Store(true)
		w.cancel()
		<-w.done // the name may be used again
	}
}

// find implements sentinelSource.
func (p *Process) find(name string) *service {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w := p.watched[name]; w != nil {
		return &w.service
	}
	return nil
}

// all implements sentinelSource.
func (p *Process) all() (all []namedService) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for name, w := range p.watched {
		all = append(all, namedService{name, &w.service})
	}
	slices.SortFunc(all, func(a, b namedService) int { return strings.Compare(a.name, b.name) })
	return all
}

// id implements sentinelSource.
func (p *Process) id() string { return p.conf().ID }

// keep writes into the file what is known of the servers, as long as the process runs.
func (p *Process) keep() {
	for {
		select {
		case <-p.ctx.Done():
			return
		case <-p.dirty:
		}
		p.changing.Lock()
		if next := p.conf().Clone(); p.note(next) {
			_ = p.writeLocked(next) // logged; the next change tries again
		}
		p.changing.Unlock()
	}
}

// note enters what is known into s, and reports whether something is new.
func (p *Process) note(s *config.Sentinel) (changed bool) {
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
		if host, port := of.place(v.master.node, tls); !of.isAt(v.master.node, m.Host, m.Port) {
			next.Host, next.Port = host, port
		}
		next.ConfigEpoch, next.LeaderEpoch = v.epoch, v.epoch
		next.Replicas, next.Sentinels = nil, nil
		for _, r := range v.replicas() {
			host, port := of.place(r.node, tls)
			next.Replicas = append(next.Replicas, at(host, port, ""))
		}
		for _, o := range v.otherSentinels() {
			host, port := of.sentinelPlace(o.node, &o.sentinelAnswer, tls)
			next.Sentinels = append(next.Sentinels, at(host, port, sentinelName(&o, "", nil)))
		}
		if next.Host != m.Host || next.Port != m.Port || next.ConfigEpoch != m.ConfigEpoch || !slices.Equal(next.Replicas, m.Replicas) || !slices.Equal(next.Sentinels, m.Sentinels) {
			*m, changed = next, true
		}
		s.CurrentEpoch = max(s.CurrentEpoch, v.epoch)
	}
	return changed
}

// Dir returns where a process keeps its node of a server: below dir, apart from that of other processes there.
func Dir(s *config.Settings, name string) string {
	base := s.DataPath()
	if s.DataDir == "" {
		base = s.Path("quorate-sentinel-" + s.Sentinel.ID[:8])
	}
	return filepath.Join(base, "master-"+url.PathEscape(name))
}
