package admin

import (
	"bytes"
	"context"
	"crypto/tls"
	"log"
	"net/http"
	"net/http/pprof"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/metrics"
	"github.com/quorate/quorate/security"
)

// Pages is the HTTP server for /metrics, /debug/pprof/ and the probes (http_probes.go). In plain mode,
// its port also answers clients that look for a Sentinel (http_sentinel.go). http_access.go defines
// the permissions, and http_links.go accepts the connections.
type Pages struct {
	*links
	admin    *Admin
	users    *security.Users
	http     *http.Server
	sentinel *sentinelPort // nil in cluster mode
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
	health := &probe{check: func(ctx context.Context) error { return checkHealth(ctx, a) }}
	ready := &probe{check: func(ctx context.Context) error { return checkReady(ctx, a) }}
	mux.Handle("GET /health", p.anybody(health.serve))
	mux.Handle("GET /ready", p.anybody(ready.serve))
	// Profiles cost time and show how the program works, so they take more than figures do.
	mux.Handle("GET /debug/pprof/", p.only("debug", http.HandlerFunc(pprof.Index)))
	mux.Handle("GET /debug/pprof/profile", p.only("debug", http.HandlerFunc(pprof.Profile)))
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer panics.Exit() // The library would recover, although a page may hold a lock.
		mux.ServeHTTP(w, r)
	})
	p.http = &http.Server{Handler: handler, ReadHeaderTimeout: headerTime, WriteTimeout: answerTime, IdleTimeout: idleTime,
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
