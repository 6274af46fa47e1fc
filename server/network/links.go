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

// Links is what the configuration says of the links between nodes: the secret, and the certificate for TLS. A node has
// its certificate ready also while tls-cluster is no, because others may ask for TLS already, or still.
type Links struct {
	cfg *config.Config
	log hclog.Logger

	mu       sync.Mutex
	files    *certs.Keeper // nil: there is no certificate
	read     time.Time     // when the files were read
	reported string        // the last error of reading them again
}

// readAgain is how old what the files say may be when a connection begins.
const readAgain = 5 * time.Second

// linkFiles are the directives that name the files.
var linkFiles = []string{"tls-cert-file", "tls-key-file", "tls-key-file-pass", "tls-ca-cert-file", "tls-ca-cert-dir",
	"quorate-peer-tls-cert-file", "quorate-peer-tls-key-file", "quorate-peer-tls-ca-cert-file"}

// ownLinkFiles reports whether links between nodes have a certificate of their own: clients and nodes needn't trust the same CAs. One
// that certifies anybody may be good for clients, and would let strangers in as nodes.
func ownLinkFiles(s *config.Settings) bool { return s.TLS.PeerCertFile != "" }

// ProtectLinks has the node prove to others that it belongs to the cluster, and ask them to, as soon as there can be any.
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

// linkSecret is the secret by which nodes know each other: masterauth, and in plain mode without it requirepass, since the
// first of several is often configured as a primary of Redis's, whose replicas have its password as masterauth.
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

// wantsSecureLinks reports whether links between nodes must have TLS. They carry what Redis has in two kinds of links.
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

// open reads the files that the directives name. It fails only if TLS is asked for.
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
	case t.CACertFile == "" && t.CACertDir == "": // the system's CAs certify anybody
		return nil, errors.New("tls-cluster and tls-replication need tls-ca-cert-file or tls-ca-cert-dir")
	}
	return certs.Open(certs.Options{
		Server: certs.Identity{CertFile: s.Path(t.CertFile), KeyFile: s.Path(t.KeyFile), Passphrase: t.KeyPass},
		Trust:  certs.Trust{File: s.Path(t.CACertFile), Dir: s.Path(t.CACertDir)},
	})
}

// load returns the node's certificate and the CAs of others, nil without any. It reads the files again when they may
// have changed; while they can't be read, what they said before stays in force.
func (l *Links) load() (*tls.Certificate, *x509.CertPool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.read) > readAgain {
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

// Follow has CONFIG SET change how the links of a node are protected.
func (l *Links) Follow(n *node.Node) {
	l.cfg.OnApply(func(old, next *config.Settings) error {
		if !n.Router.Clustered() {
			return nil // there are no Links yet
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

// linkEnd knows when the certificate for links ends, where that is one of its own. One goroutine owns it.
type linkEnd struct{ read, ends time.Time }

// linkLook is how often the file is read for that.
const linkLook = time.Hour

// end returns when the certificate ends, zero if there is none.
func (l *linkEnd) end(s *config.Settings, now time.Time) time.Time {
	if !ownLinkFiles(s) {
		*l = linkEnd{}
	} else if now.Sub(l.read) >= linkLook {
		l.read = now
		if files, err := openLinkFiles(s); err == nil { // load reports errors
			l.ends, _ = files.Ends()
		}
	}
	return l.ends
}
