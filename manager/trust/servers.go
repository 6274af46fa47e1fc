package trust

import (
	"bytes"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"slices"

	"github.com/quorate/quorate/manager/state"
)

// A database's clients can arrive through any machine, so its servers need a certificate that names
// all machines. The console keeps the machine's own certificate: if that changed whenever a machine
// joined, a browser in which the user had accepted it would lose its connection.

// MachineNames returns the addresses and host names of all machines, sorted.
func MachineNames(s *state.State) (names []string) {
	for _, m := range s.Machines {
		names = append(append(names, m.Address, m.Name), m.External...)
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == "" })
}

// ForServers returns a certificate in PEM with the key and validity of own, and additional names. It
// returns current if that is such a certificate already.
func ForServers(a state.Authority, own *x509.Certificate, names []string, current []byte) (string, error) {
	t := template(own.Subject, own.NotBefore, 0)
	t.NotBefore, t.NotAfter, t.KeyUsage, t.ExtKeyUsage = own.NotBefore, own.NotAfter, own.KeyUsage, own.ExtKeyUsage
	t.DNSNames, t.IPAddresses = slices.Clone(own.DNSNames), slices.Clone(own.IPAddresses)
	addNames(t, names)
	if block, _ := pem.Decode(current); block != nil {
		c, err := x509.ParseCertificate(block.Bytes)
		if err == nil && bytes.Equal(c.RawSubjectPublicKeyInfo, own.RawSubjectPublicKeyInfo) &&
			slices.Equal(c.DNSNames, t.DNSNames) && slices.EqualFunc(c.IPAddresses, t.IPAddresses, net.IP.Equal) {
			return string(current), nil
		}
	}
	pair, err := tls.X509KeyPair([]byte(a.Certificate), []byte(a.Key))
	if err != nil {
		return "", fmt.Errorf("the cluster's CA: %w", err)
	}
	raw, err := x509.CreateCertificate(rand.Reader, t, pair.Leaf, own.PublicKey, pair.PrivateKey)
	return encodePEM("CERTIFICATE", raw), err
}

// addNames adds the IP addresses and host names that a certificate template lacks.
func addNames(t *x509.Certificate, names []string) {
	for _, name := range names {
		switch ip := net.ParseIP(name); {
		case ip != nil && !slices.ContainsFunc(t.IPAddresses, ip.Equal):
			t.IPAddresses = append(t.IPAddresses, ip)
		case ip == nil && name != "" && !slices.Contains(t.DNSNames, name):
			t.DNSNames = append(t.DNSNames, name)
		}
	}
}
