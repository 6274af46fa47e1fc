package network

import (
	"crypto/tls"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/certs"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/transport"
)

// TLS holds the current TLS configuration, built from the tls-* directives and their files. Changes
// apply to new handshakes, and do not affect established connections.
type TLS struct {
	cfg   *config.Config
	log   hclog.Logger
	files *certs.Keeper

	mu       sync.Mutex // Serializes changes.
	settings *config.Settings
	now      atomic.Pointer[transport.TLS] // Nil while TLS is off.

	links linkExpiry // Used only by Watch.
}

const (
	reloadInterval        = time.Second         // Between checks for changed files.
	expiryWarningPeriod   = 30 * 24 * time.Hour // Warnings start this long before expiry.
	expiryWarningInterval = 24 * time.Hour
)

// tlsDirectives lists the directives whose change at runtime reloads the TLS configuration.
// OpenTLS adds tls-replication and, in plain mode, tls-cluster, which MIGRATE uses. In cluster
// mode, Links handles the latter.
var tlsDirectives = []string{"tls-port", "tls-auth-clients", "tls-cert-file", "tls-key-file", "tls-key-file-pass",
	"tls-client-cert-file", "tls-client-key-file", "tls-client-key-file-pass", "tls-ca-cert-file", "tls-ca-cert-dir",
	"tls-protocols", "tls-ciphers", "tls-ciphersuites", "tls-session-caching", "tls-session-cache-timeout", "quorate-client-tls"}

// OpenTLS loads the TLS files, and registers a hook that reloads them on CONFIG SET.
func OpenTLS(cfg *config.Config, log hclog.Logger) (*TLS, error) {
	files, err := certs.Open(certs.Options{})
	if err != nil {
		return nil, err
	}
	t := &TLS{cfg: cfg, log: log.Named("tls"), files: files}
	if err := t.set(cfg.Current()); err != nil {
		return nil, fmt.Errorf("Failed to configure TLS: %w", err)
	}
	names := append([]string{"tls-replication"}, tlsDirectives...)
	if !cfg.Current().ClusterEnabled {
		names = append([]string{"tls-cluster"}, names...)
	}
	cfg.OnApply(func(_, next *config.Settings) error {
		if err := t.set(next); err != nil {
			t.log.Error("CONFIG SET failed and changed nothing", "reason", err)
			return errors.New("Unable to update TLS configuration. Check server logs.")
		}
		return nil
	}, names...)
	return t, nil
}

// usesTLS reports whether tls-cert-file is required. As in Redis, files are read only if needed.
func usesTLS(s *config.Settings) bool {
	links := s.TLS.Cluster || s.TLS.Replication && !s.ClusterEnabled
	return s.TLS.Port != 0 || s.TLS.Clients != transport.NoTLS || links && !ownLinkFiles(s)
}

// tlsFiles returns the files that the directives name.
func tlsFiles(s *config.Settings) certs.Options {
	t := &s.TLS
	return certs.Options{
		Server: certs.Identity{CertFile: s.Path(t.CertFile), KeyFile: s.Path(t.KeyFile), Passphrase: t.KeyPass},
		Client: certs.Identity{CertFile: s.Path(t.ClientCertFile), KeyFile: s.Path(t.ClientKeyFile), Passphrase: t.ClientPass},
		Trust:  certs.Trust{File: s.Path(t.CACertFile), Dir: s.Path(t.CACertDir)},
	}
}

// replicationFiles returns the files that ToFollowed needs if nothing else uses them. Without a
// configured CA there are none, because the system's CAs would accept any public certificate.
func replicationFiles(s *config.Settings) certs.Options {
	if o := tlsFiles(s); s.TLS.Replication && !s.ClusterEnabled && o.Trust != (certs.Trust{}) {
		return o
	}
	return certs.Options{}
}

// set validates and applies s. Invalid settings change nothing.
func (t *TLS) set(s *config.Settings) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !usesTLS(s) {
		t.settings = s
		t.now.Store(nil)
		// Most such nodes never follow another server, so they must run without these files.
		if err := t.files.Change(replicationFiles(s)); err != nil {
			t.log.Warn("cannot load the TLS files for following another server", "error", err)
			return t.files.Change(certs.Options{})
		}
		return nil
	}
	o := tlsFiles(s)
	if err := o.Check(s.TLS.AuthClients != "no" || s.TLS.Cluster && !ownLinkFiles(s)); err != nil {
		return err
	}
	files, err := certs.Open(o) // Validate separately, because t.files is in use.
	if err != nil {
		return err
	}
	if _, err = files.Config(tlsPolicy(s)); err != nil {
		return err
	}
	if err = t.files.Change(o); err != nil {
		return err
	}
	t.settings = s
	return t.renewLocked()
}

// renewLocked rebuilds the configuration for new handshakes from the loaded files.
func (t *TLS) renewLocked() error {
	c, err := t.files.Config(tlsPolicy(t.settings))
	if err == nil {
		t.now.Store(&transport.TLS{Config: c, UserByName: t.settings.TLS.AuthUser == "CN"})
	}
	return err
}

func tlsPolicy(s *config.Settings) certs.Policy {
	t := &s.TLS
	return certs.Policy{AuthClients: t.AuthClients, Protocols: t.Protocols, Ciphers: t.Ciphers, CipherSuites: t.CipherSuites,
		Sessions: t.SessionCaching, SessionAge: time.Duration(t.SessionCacheTimeout) * time.Second}
}

// Watch reloads changed files and warns of expiring certificates, until stop is closed.
func (t *TLS) Watch(stop <-chan struct{}) {
	if s := t.cfg.Current(); t.now.Load() != nil {
		server, _ := t.files.Ends()
		t.log.Info("TLS is on", "tls-port", s.TLS.Port, "certificate-ends", server.UTC().Format(time.DateOnly))
	}
	var warned time.Time
	for {
		if now := time.Now(); now.Sub(warned) >= expiryWarningInterval && t.warnOfExpiry(now) {
			warned = now
		}
		select {
		case <-ticks.After(reloadInterval):
			if t.refresh() {
				warned = time.Time{}
			}
		case <-stop:
			return
		}
	}
}

// refresh reloads the files if they have changed, and reports whether new ones took effect.
func (t *TLS) refresh() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	changed, err := t.files.Refresh()
	if changed && t.now.Load() != nil {
		err = t.renewLocked()
	}
	switch {
	case err != nil:
		t.log.Warn("the TLS files have changed but cannot be loaded: the previous ones stay in effect until the files change again", "reason", err)
	case changed:
		server, _ := t.files.Ends()
		t.log.Info("reloaded the changed TLS files", "certificate-ends", server.UTC().Format(time.DateOnly))
	}
	return changed && err == nil
}

// warnOfExpiry logs the certificates that have expired or expire soon.
func (t *TLS) warnOfExpiry(now time.Time) (warned bool) {
	server, client := t.files.Ends()
	for _, c := range []struct {
		directive string
		end       time.Time
	}{{"tls-cert-file", server}, {"tls-client-cert-file", client}, {"quorate-peer-tls-cert-file", t.links.expiry(t.cfg.Current(), now)}} {
		switch left := c.end.Sub(now); {
		case c.end.IsZero() || left > expiryWarningPeriod:
			continue
		case left <= 0:
			t.log.Error("the certificate or its CA certificate has expired: clients and other nodes will reject it", "directive", c.directive, "ended", c.end.UTC().Format(time.DateTime))
		default:
			t.log.Warn("the certificate or its CA certificate expires soon: replace the file, and the server reloads it automatically",
				"directive", c.directive, "ends", c.end.UTC().Format(time.DateTime), "days", int(left.Hours()/24))
		}
		warned = true
	}
	return warned
}

// ToPort returns the TLS configuration for the main client port, and the value of
// quorate-client-tls, which makes TLS required, optional or unavailable there.
func (t *TLS) ToPort() (*transport.TLS, string) { return t.now.Load(), t.cfg.Current().TLS.Clients }

// ToClients returns the configuration for tls-port, or nil without TLS.
func (t *TLS) ToClients() *transport.TLS { return t.now.Load() }

// ToPages returns the configuration for the HTTP port, or nil without TLS. It is that of tls-port.
func (t *TLS) ToPages() *tls.Config {
	if now := t.now.Load(); now != nil {
		return now.Config
	}
	return nil
}

// ToServers returns the client configuration for MIGRATE, or nil for plaintext. As in Redis 7.0,
// tls-cluster enables it. Like redis-server and redis-cli, it does not verify host names.
func (t *TLS) ToServers() *tls.Config {
	// If peer connections have a separate certificate, it is possible that no files are loaded.
	if !t.cfg.Current().TLS.Cluster || t.now.Load() == nil {
		return nil
	}
	return certs.ClientOf(t.files.Client(), t.files.CAs(), "")
}

// ToFollowed returns the client configuration for connecting to a primary, or nil unless
// tls-replication is on.
func (t *TLS) ToFollowed() *tls.Config {
	if !t.cfg.Current().TLS.Replication {
		return nil
	}
	return certs.ClientOf(t.files.Client(), t.files.CAs(), "")
}

// ToRegion returns the client configuration for links to other regions, or nil without TLS. The
// peer's certificate is not verified. Instead, the peer proves that it knows the regions' secret,
// and that proof is bound to the TLS connection.
func (t *TLS) ToRegion() *tls.Config {
	if !t.cfg.Current().Region.TLS {
		return nil
	}
	c := certs.ClientOf(t.files.Client(), nil, "")
	c.VerifyConnection, c.MinVersion = nil, tls.VersionTLS13
	return c
}

// Figures returns the certificates' expiry times for INFO and /metrics.
func (t *TLS) Figures() admin.TLSFigures {
	server, client := t.files.Ends()
	return admin.TLSFigures{ServerEnds: server, ClientEnds: client}
}
