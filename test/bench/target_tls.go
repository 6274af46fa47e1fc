package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"github.com/quorate/quorate/certs/certtest"
	"github.com/quorate/quorate/test/harness"
)

// tlsTarget is one server whose clients speak TLS. It has a port without, too, by which the harness asks it. Both
// servers have the same certificate, with a key on P-256, and the same suites to choose from.
type tlsTarget struct {
	redisTarget
	addr   string
	files  string // directory of the certificates
	client *tls.Config
}

// newTLSTarget has a target that is a single server speak TLS.
func newTLSTarget(c clustered) (target, error) {
	ports, err := harness.FreePorts(1, 0)
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp(c.options.Dir, "bench-tls-*")
	if err != nil {
		return nil, err
	}
	t := &tlsTarget{redisTarget: redisTarget{clustered: c}, addr: harness.Addr(ports[0]), files: dir}
	ca := certtest.NewCA("bench", certtest.Leaf{})
	if err := errors.Join(ca.Write(dir), ca.IssueTo(dir, "server", certtest.Leaf{})); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}
	t.client = &tls.Config{InsecureSkipVerify: true, DynamicRecordSizingDisabled: true} // it only connects to what it has started
	t.options.Args = append(t.options.Args, "--tls-port", strconv.Itoa(ports[0]), "--tls-auth-clients", "no",
		"--tls-ca-cert-file", filepath.Join(dir, "ca.crt"), "--tls-cert-file", filepath.Join(dir, "server.crt"), "--tls-key-file", filepath.Join(dir, "server.key"))
	return t, nil
}

// Stop implements target.
func (t *tlsTarget) Stop() error { return errors.Join(t.redisTarget.Stop(), os.RemoveAll(t.files)) }

// Dial implements target.
func (t *tlsTarget) Dial(ctx context.Context, _ int) (client, error) {
	if t.pool == nil {
		t.pool = newKeyPool(func(string) bool { return true })
	}
	return t.dialVia(ctx, t.addr, t.pool, false, func(c net.Conn) (net.Conn, error) {
		secure := tls.Client(c, t.client)
		if err := secure.HandshakeContext(ctx); err != nil {
			return nil, errors.Join(fmt.Errorf("handshake with %s: %w", t.addr, err), c.Close())
		}
		return secure, nil
	})
}
