package data

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/route"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
	"github.com/quorate/quorate/manager/users"
)

// This file decides as which database user the web console's Data tab logs in, and how it uses TLS.
// Being logged in to the manager gives no access to data by itself. A caller either enters database
// credentials, or has a role with an ACL in that database. In the latter case, the manager, which
// does not know the caller's password, uses an additional one that it derives.

const defaultUser = "default"

// credentials are what a caller enters to log in to a database. Without a user name and a password,
// the caller's own account is used.
type credentials struct {
	User     string `json:"username"`
	Password string `json:"password"`
	// Certificate and Key, in PEM, are needed if the database requires client certificates.
	Certificate string `json:"client_cert"`
	Key         string `json:"client_key"`
}

// account returns the caller as a user of the database, or nil if no role grants access there.
func account(r *route.Request, d *state.Database) *state.User {
	if u := r.State.Cluster.UserByID(r.Who.User); u != nil && len(r.State.RulesIn(d, u)) > 0 {
		return u
	}
	return nil
}

// mayUseOpenDefault reports whether the caller may act as a default user that has no password. Such
// a database may rely on a firewall, which the console bypasses. So callers must either present a
// client certificate, or be able to grant themselves access anyway.
func mayUseOpenDefault(who *access.Principal, d *state.Database) bool {
	return len(d.Wanted.Certificates) > 0 || who.MayWith(access.UpdateDatabase, d.ID)
}

// resolve fills in the user name and password with which the caller logs in.
func (c credentials) resolve(r *route.Request, d *state.Database) (_ credentials, err error) {
	if c.User == "" && c.Password == "" {
		u := account(r, d)
		if u == nil {
			return c, state.Invalid("db_credentials_required", "you have no account in %s: enter database credentials, or ask for a role with an ACL there", d.Wanted.Name)
		}
		c.User = u.Account()
		c.Password, err = users.ConsolePassword(r.State, d, u)
		return c, err
	}
	c.User = cmp.Or(c.User, defaultUser)
	if c.User == defaultUser && len(d.Wanted.Passwords) == 0 && !mayUseOpenDefault(r.Who, d) {
		return c, &state.Problem{Code: "unauthorized_action", Text: "the default user of " + d.Wanted.Name + " has no password, so using it here requires the permission update_bdb: ask for a role with an ACL in this database"}
	}
	return c, nil
}

// tlsConfig returns how to connect to a database, or nil if it does not use TLS.
func (c credentials) tlsConfig(s *state.State, d *state.Database) (*tls.Config, error) {
	if !d.Wanted.TLS {
		return nil, nil
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: x509.NewCertPool(), ServerName: trust.NodeNames(s.Cluster.ID)}
	config.RootCAs.AppendCertsFromPEM([]byte(trust.Trusted(&s.Cluster)))
	if own := d.Wanted.Shown; own != nil {
		// The owner's certificate may have any name and issuer, so it is pinned instead.
		pinned, err := tls.X509KeyPair([]byte(own.Certificate), []byte(own.Key))
		if err != nil {
			return nil, err
		}
		config.InsecureSkipVerify = true
		config.VerifyConnection = func(peer tls.ConnectionState) error {
			if !bytes.Equal(peer.PeerCertificates[0].Raw, pinned.Certificate[0]) {
				return errors.New("the server does not present the database's certificate")
			}
			return nil
		}
	}
	if len(d.Wanted.Certificates) > 0 {
		pair, err := tls.X509KeyPair([]byte(c.Certificate), []byte(c.Key))
		if err != nil {
			return nil, state.Invalid("db_credentials_required", "the database %s requires a client certificate: enter one with its private key, both in PEM", d.Wanted.Name)
		}
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return config, nil
}
