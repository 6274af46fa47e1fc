package certs

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/descriptors"
)

// Options names a server's certificate, key and CA files.
type Options struct {
	Server Identity // Presented to clients and to other nodes.
	Client Identity // Presented to other servers. It defaults to Server.
	Trust  Trust
}

// Keeper holds a server's certificates and CAs, and can reload them. It is safe for concurrent use.
// Its methods return immutable values, so call them again for each handshake.
//
// It detects changes by a digest of the contents of all files. They may therefore be replaced in
// any way: by renaming, by switching a symbolic link, or in place one after the other.
type Keeper struct {
	current atomic.Pointer[contents]

	mu      sync.Mutex
	options Options
	tried   [sha256.Size]byte // The files' digest at the last Refresh or successful Change.
}

// contents is the result of loading the files once.
type contents struct {
	server, client *tls.Certificate
	cas            pools
}

// Open loads the files into a new Keeper.
func Open(o Options) (*Keeper, error) {
	k := &Keeper{}
	if err := k.Change(o); err != nil {
		return nil, err
	}
	return k, nil
}

// Change switches to the files in o. After an error, the Keeper is unchanged.
func (k *Keeper) Change(o Options) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	state := o.digest() // Before loading, so that Refresh notices a concurrent change.
	c, err := o.load()
	if err != nil {
		return err
	}
	k.current.Store(c)
	k.options, k.tried = o, state
	return nil
}

// Refresh reloads the files if they have changed. If they are invalid, the previous certificates
// stay in use, and the error is not returned again until the files change.
func (k *Keeper) Refresh() (changed bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	state := k.options.digest()
	if state == k.tried {
		return false, nil
	}
	k.tried = state
	c, err := k.options.load()
	if err != nil {
		return false, err
	}
	k.current.Store(c)
	return true, nil
}

func (o Options) load() (c *contents, err error) {
	if o == (Options{}) {
		return &contents{cas: emptyPools()}, nil // TLS is off, so no CA is trusted.
	}
	c = &contents{}
	if c.server, err = o.Server.Load(); err != nil {
		return nil, err
	}
	if c.client, err = o.Client.Load(); err != nil {
		return nil, err
	}
	if c.client == nil {
		c.client = c.server
	}
	c.cas, err = o.Trust.load()
	return c, err
}

// digest hashes the names, contents and read errors of all files.
func (o Options) digest() (sum [sha256.Size]byte) {
	files := []string{o.Server.CertFile, o.Server.KeyFile, o.Client.CertFile, o.Client.KeyFile, o.Trust.File}
	if o.Trust.Dir != "" {
		names, err := descriptors.ReadDir(o.Trust.Dir)
		if err != nil {
			files = append(files, o.Trust.Dir)
		}
		for _, n := range names {
			files = append(files, filepath.Join(o.Trust.Dir, n.Name()))
		}
	}
	h := sha256.New()
	for _, f := range files {
		if f == "" {
			continue
		}
		text, err := descriptors.ReadFile(f)
		fmt.Fprintf(h, "%q %d %v\n", f, len(text), err)
		h.Write(text)
	}
	h.Sum(sum[:0])
	return sum
}

// Server returns the certificate to present to clients and other nodes, or nil.
func (k *Keeper) Server() *tls.Certificate { return k.current.Load().server }

// Client returns the certificate to present to other servers, or nil.
func (k *Keeper) Client() *tls.Certificate { return k.current.Load().client }

// CAs returns the CAs against which the certificates of other servers and nodes are verified.
func (k *Keeper) CAs() *x509.CertPool { return k.current.Load().cas.servers }

// Ends returns the expiry times of the server certificate and of a separate client certificate. A
// time is zero if there is no such certificate.
func (k *Keeper) Ends() (server, client time.Time) {
	c := k.current.Load()
	server = expiry(c.server, c.cas.servers)
	if c.client != c.server {
		client = expiry(c.client, c.cas.clients)
	}
	return server, client
}

// expiry returns when cert, or a certificate in its chain, expires.
func expiry(cert *tls.Certificate, cas *x509.CertPool) (end time.Time) {
	if cert == nil {
		return end
	}
	intermediates := x509.NewCertPool()
	for _, der := range cert.Certificate[1:] {
		if issuer, err := x509.ParseCertificate(der); err == nil {
			intermediates.AddCert(issuer)
		}
	}
	chains, err := cert.Leaf.Verify(x509.VerifyOptions{Roots: cas, Intermediates: intermediates, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageAny}})
	if err != nil { // It has expired, or only peers trust its CA.
		return cert.Leaf.NotAfter
	}
	for _, chain := range chains { // Use the chain that stays valid longest.
		first := chain[0].NotAfter
		for _, issuer := range chain[1:] {
			if issuer.NotAfter.Before(first) {
				first = issuer.NotAfter
			}
		}
		if first.After(end) {
			end = first
		}
	}
	return end
}
