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

// TLS is what the directives about TLS, and the files that they name, say now. Clients get it with their
// handshake: those that are connected stay as they are.
type TLS struct {
	cfg   *config.Config
	log   hclog.Logger
	files *certs.Keeper

	mu       sync.Mutex // held while something changes
	settings *config.Settings
	now      atomic.Pointer[transport.TLS] // nil: there is no TLS

	links linkEnd // for Watch
}

const (
	lookAtFiles  = time.Second         // how often files are compared with what was read
	warnOfTheEnd = 30 * 24 * time.Hour // before a certificate ends
	warnAgain    = 24 * time.Hour
)

// tlsDirectives are those that can be set while the server runs. tls-cluster is one for MIGRATE in plain mode; in a
// cluster it is up to the nodes.
var tlsDirectives = []string{"tls-port", "tls-auth-clients", "tls-cert-file", "tls-key-file", "tls-key-file-pass",
	"tls-client-cert-file", "tls-client-key-file", "tls-client-key-file-pass", "tls-ca-cert-file", "tls-ca-cert-dir",
	"tls-protocols", "tls-ciphers", "tls-ciphersuites", "tls-session-caching", "tls-session-cache-timeout", "quorate-client-tls"}

// OpenTLS reads the files and has CONFIG SET change what they are.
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

// usesTLS reports whether anybody needs the files. As in Redis, nobody looks at them before.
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

// set puts settings in force, or changes nothing.
func (t *TLS) set(s *config.Settings) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !usesTLS(s) {
		t.settings = s
		t.now.Store(nil)
		return t.files.Change(certs.Options{})
	}
	o := tlsFiles(s)
	if err := o.Check(s.TLS.AuthClients != "no" || s.TLS.Cluster && !ownLinkFiles(s)); err != nil {
		return err
	}
	files, err := certs.Open(o) // on trial: others use t.files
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

// renewLocked has clients meet what the files say now.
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

// Watch has files that change take effect, and warns before certificates end, until stop closes.
func (t *TLS) Watch(stop <-chan struct{}) {
	if s := t.cfg.Current(); t.now.Load() != nil {
		server, _ := t.files.Ends()
		t.log.Info("TLS is on", "tls-port", s.TLS.Port, "certificate-ends", server.UTC().Format(time.DateOnly))
	}
	var warned time.Time
	for {
		if now := time.Now(); now.Sub(warned) >= warnAgain && t.warnOfEnds(now) {
			warned = now
		}
		select {
		case <-ticks.After(lookAtFiles):
			if t.refresh() {
				warned = time.Time{}
			}
		case <-stop:
			return
		}
	}
}

// refresh looks at the files and reports whether there is something new.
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

// warnOfEnds writes to the log which certificates end soon, if any do.
func (t *TLS) warnOfEnds(now time.Time) (warned bool) {
	server, client := t.files.Ends()
	for _, c := range []struct {
		directive string
		end       time.Time
	}{{"tls-cert-file", server}, {"tls-client-cert-file", client}, {"quorate-peer-tls-cert-file", t.links.end(t.cfg.Current(), now)}} {
		switch left := c.end.Sub(now); {
		case c.end.IsZero() || left > warnOfTheEnd:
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

// ToPort returns what clients of port meet, and whether they must have TLS, may or can't: quorate-client-tls.
func (t *TLS) ToPort() (*transport.TLS, string) { return t.now.Load(), t.cfg.Current().TLS.Clients }

// ToClients returns what clients of tls-port meet, nil without TLS.
func (t *TLS) ToClients() *transport.TLS { return t.now.Load() }

// ToPages returns what readers of the metrics page meet, nil without TLS: what clients do.
func (t *TLS) ToPages() *tls.Config {
	if now := t.now.Load(); now != nil {
		return now.Config
	}
	return nil
}

// ToServers returns how MIGRATE speaks with other servers: as in Redis 7.0, with TLS if the links of a cluster have it.
// Their names aren't compared, as redis-server and redis-cli don't.
func (t *TLS) ToServers() *tls.Config {
	if !t.cfg.Current().TLS.Cluster || t.now.Load() == nil { // links may have files of their own
		return nil
	}
	return certs.ClientOf(t.files.Client(), t.files.CAs(), "")
}

// ToFollowed returns how this server speaks with one that it follows.
func (t *TLS) ToFollowed() *tls.Config {
	if !t.cfg.Current().TLS.Replication {
		return nil
	}
	return certs.ClientOf(t.files.Client(), t.files.CAs(), "")
}

// ToRegion is for links with other regions; nil: they have no TLS. Whose certificate the other end shows doesn't matter: it proves that it knows the
// regions' secret, in a way that holds for this connection only.
func (t *TLS) ToRegion() *tls.Config {
	if !t.cfg.Current().Region.TLS {
		return nil
	}
	c := certs.ClientOf(t.files.Client(), nil, "")
	c.VerifyConnection, c.MinVersion = nil, tls.VersionTLS13
	return c
}

// Figures are for INFO and the metrics page.
func (t *TLS) Figures() admin.TLSFigures {
	server, client := t.files.Ends()
	return admin.TLSFigures{ServerEnds: server, ClientEnds: client}
}
