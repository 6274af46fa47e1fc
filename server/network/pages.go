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
	"github.com/quorate/quorate/metrics"
	"github.com/quorate/quorate/security"
)

// The pages for machines are where clients are, on all addresses of bind, and follow it. In protected
// mode they are on the loopback address too, whatever bind says: an agent on this machine looks there.
// An address that can't be had is a warning as long as there is another. Something may stand in front
// of the page there, and the data matters more than its figures.

// pageListeners are the open addresses of the pages.
type pageListeners struct {
	log   hclog.Logger
	serve func(net.Listener)

	mu   sync.Mutex
	open map[string]net.Listener // by address
}

// ServePages serves /metrics and /health, if they have a port. It returns nil without one. certificates
// returns the configuration for the next handshake of TLS, nil while there are none; it may be nil itself.
func ServePages(wg *sync.WaitGroup, cfg *config.Config, adm *admin.Admin, figures *metrics.Metrics, users *security.Users,
	certificates func() *tls.Config, log hclog.Logger) (*admin.Pages, error) {
	s := cfg.Current()
	if s.EffectiveMetricsPort() == 0 {
		return nil, nil
	}
	pages := adm.Pages(admin.PagesOptions{Figures: figures, Users: users, TLS: certificates, Logger: log.Named("pages")})
	l := &pageListeners{log: log, open: map[string]net.Listener{}, serve: func(one net.Listener) {
		wg.Add(1)
		// Owned by who waits for wg. Stops when pages or the listener closes.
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
		// Nobody asked for this port: it is only where the page would be by default.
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

// follow closes the listeners that the settings don't want any more and opens those that they do. It
// returns why some can't be had.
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
	for addr, one := range l.open { // first: all addresses and one of them exclude each other
		if !slices.Contains(want, addr) && !(ownToo && addr == own) {
			_ = one.Close() // nobody is to come any more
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
	one, err := net.Listen(networkOf(addr), addr)
	if err != nil {
		return err
	}
	l.open[addr] = one
	l.serve(one)
	return nil
}
