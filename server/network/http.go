package network

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/metrics"
	"github.com/quorate/quorate/security"
)

// The HTTP endpoints ("pages"), such as /metrics and /health, listen on all addresses of the bind
// directive, and follow changes to it. In protected mode, they also listen on the loopback address,
// where local monitoring agents expect them.
//
// An address that cannot be bound only causes a warning if another one works. A proxy may be
// listening there, and serving data matters more than serving metrics.

// pageListeners holds the open listeners of the HTTP port.
type pageListeners struct {
	log   hclog.Logger
	host  simulated.Host // nil on a real machine
	serve func(net.Listener)

	mu   sync.Mutex
	open map[string]net.Listener // by address
}

// ServePages starts the HTTP server. It returns nil if the port is disabled, or if it is the
// default port and cannot be bound. certificates is optional. It returns the configuration for the
// next TLS handshake, or nil while the server has no certificates.
func ServePages(wg *sync.WaitGroup, cfg *config.Config, adm *admin.Admin, figures *metrics.Metrics, users *security.Users,
	certificates func() *tls.Config, log hclog.Logger) (*admin.Pages, error) {
	s := cfg.Current()
	if s.EffectiveMetricsPort() == 0 {
		return nil, nil
	}
	pages := adm.Pages(admin.PagesOptions{Figures: figures, Users: users, TLS: certificates, Logger: log.Named("pages")})
	l := &pageListeners{log: log, host: simulated.At(s.DataPath()), open: map[string]net.Listener{}, serve: func(one net.Listener) {
		wg.Add(1)
		// Owned by the caller, through wg. Stops when pages or the listener closes.
		go func() {
			defer wg.Done()
			if err := pages.Serve(descriptors.Guard(one)); err != nil {
				log.Error("the metrics endpoint has stopped", "addr", one.Addr(), "error", err)
			}
		}()
	}}
	failed := l.follow(s)
	switch {
	case len(l.open) > 0:
		for _, err := range failed {
			log.Warn("cannot serve metrics on one of the addresses", "reason", err)
		}
	case s.MetricsPort < 0:
		// The port is only a default, so its failure must not stop the server.
		log.Warn("cannot serve metrics", "reason", errors.Join(failed...))
		return nil, pages.Close()
	default:
		return nil, errors.Join(fmt.Errorf("metrics page: %w", errors.Join(failed...)), pages.Close())
	}
	follow := func(s *config.Settings) {
		for _, err := range l.follow(s) {
			log.Warn("cannot serve metrics on one of the addresses", "reason", err)
		}
	}
	cfg.OnChange("bind", follow)
	cfg.OnChange("protected-mode", follow)
	return pages, nil
}

// follow closes and opens listeners to match s, and returns the errors of those that fail to open.
func (l *pageListeners) follow(s *config.Settings) (failed []error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	port := strconv.FormatInt(s.EffectiveMetricsPort(), 10)
	own, all := net.JoinHostPort("127.0.0.1", port), net.JoinHostPort("0.0.0.0", port)
	var want []string
	for _, b := range s.Bind {
		want = append(want, net.JoinHostPort(bindHost(b), port))
	}
	ownToo := (s.ProtectedMode || len(want) == 0) && !slices.Contains(want, all)
	// Close first, because a wildcard address conflicts with a specific one on the same port.
	for addr, one := range l.open {
		if !slices.Contains(want, addr) && !(ownToo && addr == own) {
			_ = one.Close() // Best effort.
			delete(l.open, addr)
		}
	}
	for i, addr := range want {
		if err := l.add(addr); err != nil && !strings.HasPrefix(s.Bind[i], "-") {
			failed = append(failed, err)
		}
	}
	if ownToo || s.ProtectedMode && l.open[all] == nil {
		if err := l.add(own); err != nil {
			failed = append(failed, err)
		}
	}
	return failed
}

// add opens an address and serves it, if it isn't open.
func (l *pageListeners) add(addr string) error {
	if l.open[addr] != nil {
		return nil
	}
	one, err := listenOn(l.host, addr)
	if err != nil {
		return err
	}
	l.open[addr] = one
	l.serve(one)
	return nil
}
