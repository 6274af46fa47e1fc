package e2e

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/certs/certtest"
)

// CA is a certificate authority with a directory that holds ca.crt, and NAME.crt and NAME.key for
// each certificate that it issues.
type CA struct {
	*certtest.CA
	dir string
}

// NewCA creates a CA in a temporary directory.
func NewCA(t *testing.T, name string) *CA {
	t.Helper()
	a := &CA{certtest.NewCA(name, certtest.Leaf{}), t.TempDir()}
	Must(t, a.Write(a.dir))
	return a
}

// File returns the path of a file in the CA's directory.
func (a *CA) File(name string) string { return filepath.Join(a.dir, name) }

// Issue creates a certificate with only a common name, as is usual for Redis.
func (a *CA) Issue(t *testing.T, name string, until time.Time) {
	t.Helper()
	Must(t, a.IssueTo(a.dir, name, certtest.Leaf{From: until.Add(-48 * time.Hour), Until: until}))
}

// Directives issues a certificate and returns the directives that name its files.
func (a *CA) Directives(t *testing.T, name string) []string {
	t.Helper()
	a.Issue(t, name, time.Now().Add(time.Hour))
	return []string{"--tls-cert-file", a.File(name + ".crt"), "--tls-key-file", a.File(name + ".key"), "--tls-ca-cert-file", a.File("ca.crt")}
}

// TLSProxy starts a TLS proxy for a server without TLS, and returns the proxy's address.
func (a *CA) TLSProxy(t *testing.T, name, server string) string {
	t.Helper()
	cert, err := tls.LoadX509KeyPair(a.File(name+".crt"), a.File(name+".key"))
	Must(t, err)
	l, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{Certificates: []tls.Certificate{cert}})
	Must(t, err)
	var wg sync.WaitGroup
	// Ends when the listener is closed.
	wg.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			// Ends with the connection, which the tool closes.
			wg.Go(func() {
				defer c.Close()
				behind, err := net.Dial("tcp", server)
				if err != nil {
					return
				}
				defer behind.Close()
				wg.Go(func() {
					_, _ = io.Copy(behind, c) // The copy ends when the tool disconnects.
					behind.Close()
				})
				_, _ = io.Copy(c, behind)
			})
		}
	})
	t.Cleanup(func() { l.Close(); wg.Wait() })
	return l.Addr().String()
}

// CourseCerts writes certificates like those from the scripts of the Redis course, which have
// nsCertType and only a common name.
func CourseCerts(t *testing.T) (dir string, ca *certtest.CA) {
	t.Helper()
	year := time.Now().AddDate(1, 0, 0)
	dir, ca = t.TempDir(), certtest.NewCA("Certificate Authority", certtest.Leaf{Until: year})
	Must(t, errors.Join(ca.Write(dir), ca.IssueTo(dir, "server", certtest.Leaf{Until: year, NSCertType: certtest.NSServer}),
		ca.IssueTo(dir, "client", certtest.Leaf{NSCertType: certtest.NSClient})))
	return dir, ca
}
