package certs

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"time"
)

// Policy holds the TLS settings for client connections. The strings are the directives' values.
type Policy struct {
	AuthClients  string // tls-auth-clients: yes, no or optional
	Protocols    string // tls-protocols
	Ciphers      string // tls-ciphers
	CipherSuites string // tls-ciphersuites
	Sessions     bool   // tls-session-caching
	SessionAge   time.Duration
}

// These errors have the texts of redis-server.
var (
	errNoCert = errors.New("No tls-cert-file configured!")
	errNoKeys = errors.New("No tls-key-file configured!")
	errNoCA   = errors.New("Either tls-ca-cert-file or tls-ca-cert-dir must be specified when tls-cluster, tls-replication or tls-auth-clients are enabled!")
)

// Check returns an error if a file that a TLS server needs is not configured. auth means that the
// server verifies peers' certificates, and so needs a CA.
func (o Options) Check(auth bool) error {
	switch {
	case o.Server.CertFile == "":
		return errNoCert
	case o.Server.KeyFile == "":
		return errNoKeys
	case auth && o.Trust == Trust{}:
		return errNoCA
	}
	return nil
}

// Config returns a configuration for accepting clients, with the current certificates. Sessions
// from an earlier configuration cannot be resumed, so resumption never admits a client whose CA is
// no longer trusted.
func (k *Keeper) Config(p Policy) (*tls.Config, error) {
	now := k.current.Load()
	if now.server == nil {
		return nil, errNoCert
	}
	c := &tls.Config{Certificates: []tls.Certificate{*now.server}, ClientCAs: now.cas.clients, SessionTicketsDisabled: !p.Sessions,
		DynamicRecordSizingDisabled: true} // Small records help browsers, but each costs a system call.
	var err error
	if c.MinVersion, c.MaxVersion, err = protocols(p.Protocols); err != nil {
		return nil, err
	}
	if c.CipherSuites, err = ciphers(p.Ciphers); err != nil {
		return nil, err
	}
	if err = checkSuites13(p.CipherSuites, c.MaxVersion); err != nil {
		return nil, err
	}
	switch p.AuthClients {
	case "yes":
		c.ClientAuth = tls.RequireAndVerifyClientCert
	case "optional":
		c.ClientAuth = tls.VerifyClientCertIfGiven
	}
	c.VerifyConnection = func(s tls.ConnectionState) error {
		if len(s.PeerCertificates) == 0 {
			return nil // ClientAuth has already enforced whether one is required.
		}
		return checkPurpose(s.PeerCertificates[0], x509.ExtKeyUsageClientAuth)
	}
	if p.SessionAge > 0 {
		limitSessions(c, p.SessionAge)
	}
	return c, nil
}

// limitSessions makes session tickets expire after age. crypto/tls has a fixed limit of one week.
func limitSessions(c *tls.Config, age time.Duration) {
	c.WrapSession = func(s tls.ConnectionState, state *tls.SessionState) ([]byte, error) {
		state.Extra = append(state.Extra, binary.BigEndian.AppendUint64(nil, uint64(time.Now().Unix())))
		return c.EncryptTicket(s, state)
	}
	c.UnwrapSession = func(ticket []byte, s tls.ConnectionState) (*tls.SessionState, error) {
		state, err := c.DecryptTicket(ticket, s)
		if err != nil || state == nil || len(state.Extra) == 0 {
			return nil, err
		}
		made := time.Unix(int64(binary.BigEndian.Uint64(state.Extra[len(state.Extra)-1])), 0)
		state.Extra = nil // The next ticket gets its own timestamp.
		if time.Since(made) > age {
			return nil, nil // Fall back to a full handshake.
		}
		return state, nil
	}
}
