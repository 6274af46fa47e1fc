package place

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// This file contains the connection setup that the remote backup locations share. Transfers have an
// idle timeout instead of an overall deadline, so a large file may take any time while a stalled
// server is still detected.

// dial opens a TCP connection within timeout, or 30 seconds if that is shorter.
func dial(ctx context.Context, addr string, timeout time.Duration) (net.Conn, error) {
	return (&net.Dialer{Timeout: min(timeout, 30*time.Second), Control: func(_, addr string, _ syscall.RawConn) error { return noMetadata(addr) }}).DialContext(ctx, "tcp", addr)
}

// noMetadata rejects the addresses of cloud metadata services, which serve the machine's
// credentials. It runs when dialing, so it also covers redirects and requests by libraries. With an
// HTTP proxy, it sees only the proxy's address.
func noMetadata(addr string) error {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return err
	}
	switch at.Addr().Unmap().WithZone("").String() {
	case "169.254.169.254", "169.254.170.2", "169.254.170.23", "fd00:ec2::254", "fd00:ec2::23", "fd20:ce::254":
		return errors.New("a cloud metadata address cannot be a backup location")
	}
	return nil
}

// idleConn is a connection with an idle timeout. Writes also extend the read deadline, because the
// read for the response is already pending during a long upload.
type idleConn struct {
	net.Conn
	timeout time.Duration
}

func (c idleConn) Read(b []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(c.timeout)) // If this fails, so does Read.
	return c.Conn.Read(b)
}

func (c idleConn) Write(b []byte) (sent int, err error) {
	for sent < len(b) && err == nil {
		_ = c.SetDeadline(time.Now().Add(c.timeout))
		var n int
		n, err = c.Conn.Write(b[sent:min(len(b), sent+64<<10)]) // Each chunk gets a new deadline.
		sent += n
	}
	return sent, err
}

// transport returns an HTTP transport with an idle timeout. bundle is a file of CA certificates, or
// "" for those of the system.
func transport(timeout time.Duration, bundle string) (*http.Transport, error) {
	t := &http.Transport{
		Proxy: http.ProxyFromEnvironment,
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			c, err := dial(ctx, addr, timeout)
			if err != nil {
				return nil, err
			}
			return idleConn{c, timeout}, nil
		},
		TLSHandshakeTimeout: min(timeout, 30*time.Second),
		IdleConnTimeout:     timeout / 2,
		MaxIdleConnsPerHost: 8,
		DisableCompression:  true, // Read files exactly as stored.
	}
	if bundle == "" {
		return t, nil
	}
	text, err := os.ReadFile(bundle)
	if err != nil {
		return nil, err
	}
	t.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
	if !t.TLSClientConfig.RootCAs.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s contains no certificates", bundle)
	}
	return t, nil
}

// checkQuery rejects unknown and repeated URL parameters. words describes the valid ones.
func checkQuery(query map[string][]string, words string, known ...string) error {
	for word, values := range query {
		found := false
		for _, k := range known {
			found = found || k == word
		}
		if !found {
			return fmt.Errorf("invalid URL parameter: expected %s, got %.40q", words, word)
		}
		if len(values) != 1 {
			return errors.New(word + " is specified more than once")
		}
	}
	return nil
}
