package network

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/certs"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/transport/peer"
)

// Links provides the credentials for connections between nodes: the shared secret and the TLS
// certificate. It loads the certificate even with tls-cluster no, because other nodes may require
// TLS while that setting is being changed.
type Links struct {
	cfg *config.Config
	log hclog.Logger

	mu       sync.Mutex
	files    *certs.Keeper // Nil without a certificate.
	read     time.Time     // When the files were last read.
	reported string        // The last reload error that was logged.
}

// linkReloadInterval is the age after which a new connection reloads the certificate files.
const linkReloadInterval = 5 * time.Second

// linkFiles lists the directives that select the certificate, key and CA files.
var linkFiles = []string{"tls-cert-file", "tls-key-file", "tls-key-file-pass", "tls-ca-cert-file", "tls-ca-cert-dir",
	"quorate-peer-tls-cert-file", "quorate-peer-tls-key-file", "quorate-peer-tls-ca-cert-file"}

// ownLinkFiles reports whether peer connections have a separate certificate. A public CA may be
// suitable for clients, but would let any of its customers authenticate as a node.
func ownLinkFiles(s *config.Settings) bool { return s.TLS.PeerCertFile != "" }

// ProtectLinks configures mutual authentication between nodes in o. For a standalone node, this is
// deferred until it first meets another node.
func ProtectLinks(cfg *config.Config, o *node.Options, log hclog.Logger) (*Links, error) {
	l := &Links{cfg: cfg, log: log.Named("links")}
	if o.Cluster {
		return l, l.protect(o)
	}
	o.Meet = func(o *node.Options) error {
		if err := NameNode(o, cfg, log); err != nil {
			return err
		}
		s := cfg.Current()
		MovePeerPort(o, cfg, s.PeerPort != 0 || s.ClusterPort != 0 || s.Several(), log)
		return l.protect(o)
	}
	return l, nil
}

// linkSecret returns the secret with which nodes authenticate each other. It is masterauth, which
// in plain mode defaults to requirepass. A Redis primary often sets only requirepass, while its
// replicas have that password as masterauth.
func linkSecret(s *config.Settings) string {
	if s.MasterAuth == "" && !s.ClusterEnabled {
		return s.RequirePass
	}
	return s.MasterAuth
}

func (l *Links) protect(o *node.Options) error {
	cfg, s := l.cfg, l.cfg.Current()
	if err := l.open(s); err != nil {
		return err
	}
	o.Protection = node.Protection{Secret: linkSecret(s), Certificates: &peer.Certificates{
		Wanted: func() bool { return wantsSecureLinks(cfg.Current()) },
		Load:   l.load,
		Names:  func() []string { return cfg.Current().TLS.NodeNames },
	}}
	l.report(s)
	return nil
}

// wantsSecureLinks reports whether peer connections require TLS. Either directive enables it,
// because these connections replace both Redis's cluster bus and its replication links.
func wantsSecureLinks(s *config.Settings) bool { return s.TLS.Cluster || s.TLS.Replication }

// report logs how links are protected.
func (l *Links) report(s *config.Settings) {
	secret, secure := linkSecret(s) != "", wantsSecureLinks(s)
	switch {
	case secret && secure:
		l.log.Info("links between nodes are protected", "by", "TLS and masterauth")
	case secure:
		l.log.Info("links between nodes are protected", "by", "TLS")
	case secret:
		l.log.Info("links between nodes are protected", "by", "masterauth", "encrypted", false)
	default:
		l.log.Info("only nodes on this machine can connect to this node: to allow others, set " +
			"masterauth to the same secret on all nodes, or set tls-cluster yes")
	}
}

// open loads the certificate files. It ignores errors unless TLS is required.
func (l *Links) open(s *config.Settings) error {
	files, err := openLinkFiles(s)
	if err != nil && wantsSecureLinks(s) {
		return fmt.Errorf("TLS between nodes: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.files, l.read, l.reported = files, time.Now(), ""
	return nil
}

func openLinkFiles(s *config.Settings) (*certs.Keeper, error) {
	t := s.TLS // a copy
	if ownLinkFiles(s) {
		t.CertFile, t.KeyFile = t.PeerCertFile, t.PeerKeyFile
	}
	if t.PeerCACertFile != "" {
		t.CACertFile, t.CACertDir = t.PeerCACertFile, ""
	}
	switch {
	case ownLinkFiles(s) && t.PeerKeyFile == "":
		return nil, errors.New("quorate-peer-tls-cert-file needs quorate-peer-tls-key-file")
	case t.CertFile == "" || t.KeyFile == "":
		return nil, errors.New("tls-cluster and tls-replication need tls-cert-file and tls-key-file")
	case t.CACertFile == "" && t.CACertDir == "": // The system's CAs would admit anyone.
		return nil, errors.New("tls-cluster and tls-replication need tls-ca-cert-file or tls-ca-cert-dir")
	}
	return certs.Open(certs.Options{
		Server: certs.Identity{CertFile: s.Path(t.CertFile), KeyFile: s.Path(t.KeyFile), Passphrase: t.KeyPass},
		Trust:  certs.Trust{File: s.Path(t.CACertFile), Dir: s.Path(t.CACertDir)},
	})
}

// load returns the node's certificate and the CAs for verifying peers, or nil if there are none. It
// reloads the files periodically, and keeps the previous certificates if that fails.
func (l *Links) load() (*tls.Certificate, *x509.CertPool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.read) > linkReloadInterval {
		l.read = time.Now()
		s := l.cfg.Current()
		files, err := openLinkFiles(s)
		switch {
		case err == nil:
			l.files, l.reported = files, ""
		case l.files != nil && err.Error() != l.reported:
			l.reported = err.Error()
			l.log.Warn("cannot load the files for TLS between nodes: the previous TLS configuration stays in effect", "error", err)
		}
	}
	if l.files == nil {
		return nil, nil
	}
	return l.files.Server(), l.files.CAs()
}

// Follow applies future CONFIG SET changes of the secret and the TLS settings to n.
func (l *Links) Follow(n *node.Node) {
	l.cfg.OnApply(func(old, next *config.Settings) error {
		if !n.Router.Clustered() {
			return nil // There are no peer connections yet.
		}
		before, secret := linkSecret(old), linkSecret(next)
		if secret == "" && !wantsSecureLinks(next) {
			if err := n.Security.NeedsNoProof(); err != nil {
				return err
			}
		}
		if err := l.open(next); err != nil {
			return err
		}
		if wantsSecureLinks(next) && !wantsSecureLinks(old) {
			if err := n.Security.TrySecureLinks(); err != nil {
				return errors.Join(err, l.open(old))
			}
		}
		if before != secret {
			if err := n.Security.SetSecret(secret); err != nil {
				return errors.Join(err, l.open(old))
			}
		}
		if before != secret || wantsSecureLinks(old) != wantsSecureLinks(next) {
			l.report(next)
		}
		if wantsSecureLinks(old) != wantsSecureLinks(next) {
			l.log.Warn("TLS between nodes reverts to the configuration file's setting when "+
				"this node restarts: run CONFIG REWRITE to keep the change", "tls-cluster", next.TLS.Cluster)
		}
		return nil
	}, append([]string{"masterauth", "requirepass", "tls-cluster", "tls-replication", "quorate-tls-node-names"}, linkFiles...)...)
}

// linkExpiry caches the expiry time of the separate peer certificate. Only one goroutine may use
// it.
type linkExpiry struct{ read, expires time.Time }

// linkExpiryInterval is how often linkExpiry rereads the certificate.
const linkExpiryInterval = time.Hour

// expiry returns when the peer certificate expires, or zero if there is no separate one.
func (l *linkExpiry) expiry(s *config.Settings, now time.Time) time.Time {
	if !ownLinkFiles(s) {
		*l = linkExpiry{}
	} else if now.Sub(l.read) >= linkExpiryInterval {
		l.read = now
		if files, err := openLinkFiles(s); err == nil { // load reports errors
			l.expires, _ = files.Ends()
		}
	}
	return l.expires
}
