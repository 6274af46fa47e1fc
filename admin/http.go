package admin

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"log"
	"net/http"
	"net/http/pprof"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/metrics"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots/hashslot"
)

// Pages is the server for machines: /metrics for Prometheus, /health for load balancers (200
// while this node can serve or redirect every slot), /ready for whoever restarts one node after the other
// (200 when this one also has all its data again), /debug/pprof/ for whoever looks for the
// cost of something. Several nodes in plain mode answer clients that look for a Sentinel, too (http_sentinel.go). http_access.go says who may read what, http_links.go how readers connect.
type Pages struct {
	*links
	admin    *Admin
	users    *security.Users
	http     *http.Server
	sentinel *sentinelPort // nil in cluster mode
	looking  sync.Mutex    // held while somebody looks whether the replicas are complete
}

// PagesOptions are what the pages need.
type PagesOptions struct {
	Figures *metrics.Metrics
	Users   *security.Users
	// TLS returns the configuration for the next handshake, nil while the server has no
	// certificates. The field may be nil: there never are any.
	TLS    func() *tls.Config
	Logger hclog.Logger
}

const (
	// headerTime is how long a reader may take for the first byte, and again for a request's header.
	headerTime = 5 * time.Second
	// answerTime is how long an answer may take. A profile of a minute must fit.
	answerTime = 2 * time.Minute
	// idleTime is how long a connection stays without a request. Scrapes come each minute.
	idleTime = 5 * time.Minute
)

// Pages returns the server of the pages. Close must be called in the end.
func (a *Admin) Pages(o PagesOptions) *Pages {
	if o.TLS == nil {
		o.TLS = func() *tls.Config { return nil }
	}
	p := &Pages{links: newLinks(o.TLS), admin: a, users: o.Users}
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", p.only("info", o.Figures.Handler()))
	mux.Handle("GET /health", p.anybody(func(w http.ResponseWriter, mayKnow bool) { health(w, a.unhealthy(), mayKnow) }))
	mux.Handle("GET /ready", p.anybody(func(w http.ResponseWriter, mayKnow bool) { health(w, p.unready(), mayKnow) }))
	// Profiles cost time and show how the program works, so they take more than figures do.
	mux.Handle("GET /debug/pprof/", p.only("debug", http.HandlerFunc(pprof.Index)))
	mux.Handle("GET /debug/pprof/profile", p.only("debug", http.HandlerFunc(pprof.Profile)))
	p.http = &http.Server{Handler: mux, ReadHeaderTimeout: headerTime, WriteTimeout: answerTime, IdleTimeout: idleTime,
		MaxHeaderBytes: 16 << 10, ConnContext: withLink,
		ErrorLog: log.New(faults{o.Logger}, "", 0)}
	if p.sentinel = p.openSentinel(o.Logger); p.sentinel != nil {
		p.resp = p.sentinel.take
		p.oneServer = func() bool { return a.OneServer() || a.Node != nil && a.Node.Router.Clustered() }
	}
	p.wg.Add(1)
	// Owned by Pages. Stops when it closes, which waits.
	go func() {
		defer p.wg.Done()
		_ = p.http.Serve(p.sorted) // it says that the server was closed
	}()
	return p
}

// Close ends all connections, whatever they are at, and returns when no goroutine of the
// links is left.
func (p *Pages) Close() error {
	p.links.close() // first: a connection with TLS would wait for a reader that doesn't read
	err := p.http.Close()
	if p.sentinel != nil {
		p.admin.sentinel.DetachPort() // nobody is sent here any more
		p.sentinel.close()
	}
	p.wg.Wait()
	return err
}

// health answers that all is well, or else, to those who may know it, why not.
func health(w http.ResponseWriter, reason string, mayKnow bool) {
	w.Header().Set("Content-Type", "text/plain")
	if reason == "" {
		fmt.Fprintln(w, "ok")
		return
	}
	w.WriteHeader(http.StatusServiceUnavailable)
	if !mayKnow {
		reason = "not available"
	}
	fmt.Fprintln(w, reason)
}

// unready returns why another node can't be stopped now because of this one, or "". A node that only redirects or forwards is healthy,
// while its replicas may still be loading and can't take over. Who looks at such a replica waits, so there is one at a time.
func (p *Pages) unready() string {
	if reason := p.admin.unhealthy(); reason != "" {
		return reason
	}
	if p.looking.TryLock() {
		defer p.looking.Unlock()
		if p.admin.Node.Files.Complete() {
			return ""
		}
	}
	return "this node's replicas do not have all data yet"
}

// unhealthy returns why the node can't serve or redirect every slot, or "".
func (a *Admin) unhealthy() string {
	if d := a.Node.Disk(); d != nil && d.Full() {
		return "the disk is full: writes are refused"
	}
	if why := a.Node.Replacement.Refusal(); why != "" {
		return why
	}
	if !a.Node.Router.Cluster() && a.Node.Map().Sharded() {
		if group := a.Node.Router.Leaderless(); group != 0 {
			return fmt.Sprintf("shard %d has no leader", group)
		}
		return ""
	}
	if a.Node.Forwarder.ServedElsewhere() {
		return ""
	}
	if a.Node.Startup.Loading() {
		return "the data is being loaded"
	}
	if !a.Node.Router.Cluster() {
		if led := a.Node.Router.Led(); len(led) == 0 || led[0].Serving() == 0 {
			return "the group has not elected its leader yet"
		}
		return ""
	}
	if _, served := a.Node.Map().Assigned(); served != hashslot.Count {
		return fmt.Sprintf("%d of %d slots are served", served, hashslot.Count)
	}
	return ""
}

// faults takes the messages of the library. Readers can cause most of them as often as they like;
// only a panic is the server's own.
type faults struct{ log hclog.Logger }

// Write implements io.Writer.
func (f faults) Write(text []byte) (int, error) {
	if bytes.Contains(text, []byte("panic serving")) {
		f.log.Error("a page failed", "error", string(text))
	} else {
		f.log.Debug("metrics page", "message", string(bytes.TrimSpace(text)))
	}
	return len(text), nil
}
