package trust

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/big"
	"time"

	"github.com/quorate/quorate/manager/state"
)

// The machines of a cluster authenticate each other with certificates from its own certificate
// authority (CA), which is normally rotated before it expires (replace.go).
//
// The CA can expire while a cluster is switched off. The steps of replace.go cannot help then: they
// are changes of the state, which need links between machines, which need a valid CA. So every
// machine derives a valid CA from its own copy of the state. Only keys that the state already
// trusts are used, so nobody gains access who did not have it before the CA expired.

// AsOf returns the cluster with a CA that is valid at the given time. An expired CA is replaced by
// its successor if one was introduced, and is extended otherwise.
func AsOf(c state.Cluster, now time.Time) (state.Cluster, error) {
	if c.NextAuthority != nil && expired(c.Authority, now) {
		c.FormerAuthority, c.Authority, c.NextAuthority, c.NextSigns = c.Authority.Certificate, *c.NextAuthority, nil, false
	}
	var err error
	if expired(c.Authority, now) {
		c.Authority, err = extend(c.Authority, now)
	}
	return c, err
}

func expired(a state.Authority, now time.Time) bool {
	end := state.Ends(a.Certificate)
	return !end.IsZero() && end.Before(now)
}

// extend certifies the key of an expired CA again, for a whole number of years that leaves between
// two and three: the regular replacement then starts at once and takes its usual course. The result
// is deterministic, so that all machines write the same ca.pem.
func extend(a state.Authority, now time.Time) (state.Authority, error) {
	pair, err := tls.X509KeyPair([]byte(a.Certificate), []byte(a.Key))
	if err != nil {
		return a, fmt.Errorf("read the expired CA: %w", err)
	}
	const year = 365 * 24 * time.Hour
	t := *pair.Leaf
	years := (now.Sub(t.NotAfter) + introduceBefore) / year
	t.NotAfter = t.NotAfter.Add(years * year)
	t.SerialNumber = new(big.Int).Add(t.SerialNumber, big.NewInt(int64(years)))
	raw, err := x509.CreateCertificate(nil, &t, &t, t.PublicKey, pair.PrivateKey) // nil: RFC 6979 signature
	if err != nil {
		return a, fmt.Errorf("extend the expired CA: %w", err)
	}
	a.Certificate = encodePEM("CERTIFICATE", raw)
	return a, nil
}
