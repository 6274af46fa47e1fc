package place

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"io"
	"os"
	"strings"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
)

// withoutChmod makes an SFTP server refuse SETSTAT and FSETSTAT. It replaces them with an extended
// request that the server does not know.
type withoutChmod struct {
	io.ReadWriteCloser
	pending bytes.Buffer
}

func (c *withoutChmod) Read(b []byte) (int, error) {
	const setstat, fsetstat, extended = 9, 10, 200
	if c.pending.Len() == 0 {
		var size uint32
		if err := binary.Read(c.ReadWriteCloser, binary.BigEndian, &size); err != nil {
			return 0, err
		}
		packet := make([]byte, size)
		if _, err := io.ReadFull(c.ReadWriteCloser, packet); err != nil {
			return 0, err
		}
		if packet[0] == setstat || packet[0] == fsetstat {
			packet[0] = extended // the path or handle becomes the name of the request
		}
		c.pending.Write(append(binary.BigEndian.AppendUint32(nil, size), packet...))
	}
	return c.pending.Read(b)
}

// TestSFTPWithoutChmod expects files to arrive, with one warning.
func TestSFTPWithoutChmod(t *testing.T) {
	text, _ := startSFTPWith(t, newSigner(t), func(c io.ReadWriteCloser) io.ReadWriteCloser { return &withoutChmod{ReadWriteCloser: c} })
	p, said := openWithMessages(t, text)
	for _, dir := range []*Place{p, p.Sub("inner")} {
		write(t, dir, "file", []byte("content"))
		if got := read(t, dir, "file", 0); string(got) != "content" {
			t.Errorf("read %q", got)
		}
	}
	if n := said.count("refuses to set file modes"); n != 1 {
		t.Errorf("%d warnings", n)
	}
}

// TestHostCertificates checks which combinations of certificate and known_hosts are accepted.
func TestHostCertificates(t *testing.T) {
	host, ca, other := newSigner(t), newSigner(t), newSigner(t)
	certify := func(by ssh.Signer, name string, until uint64) []ssh.Signer {
		cert := &ssh.Certificate{Key: host.PublicKey(), CertType: ssh.HostCert, ValidPrincipals: []string{name}, ValidBefore: until}
		if err := cert.SignCert(rand.Reader, by); err != nil {
			t.Fatal(err)
		}
		signer, err := ssh.NewCertSigner(cert, host)
		if err != nil {
			t.Fatal(err)
		}
		return []ssh.Signer{signer}
	}
	public := func(s ssh.Signer) string { return string(ssh.MarshalAuthorizedKey(s.PublicKey())) }
	valid, foreign := certify(ca, "127.0.0.1", ssh.CertTimeInfinity), certify(other, "127.0.0.1", ssh.CertTimeInfinity)
	trusted := "# a comment\n@cert-authority HOST " + public(ca)
	for _, c := range []struct {
		name         string
		certificates []ssh.Signer
		known, want  string // want is a part of the error; "": none
	}{
		{"trusted CA", valid, trusted, ""},
		{"pattern without a port", valid, "@cert-authority 127.0.0.* " + public(ca), ""},
		{"trusted CA and an outdated key", valid, "HOST " + public(other) + trusted, ""},
		{"known key, no certificate", nil, trusted + "HOST " + public(host), ""},
		{"known key, another CA", foreign, trusted + "HOST " + public(host), ""},
		{"known key, no CA", valid, "HOST " + public(host), ""},
		{"no certificate", nil, trusted, "plain key instead of a certificate"},
		{"another CA", foreign, trusted, "cannot verify the server with the CA"},
		{"another name", certify(ca, "vault.example", ssh.CertTimeInfinity), trusted, "not in the set of valid principals"},
		{"expired", certify(ca, "127.0.0.1", 1), trusted, "expired"},
		{"revoked CA", valid, trusted + "HOST " + public(host) + "@revoked * " + public(ca), "revoked"},
		{"revoked key", valid, trusted + "@revoked * " + public(host), "revoked"},
		{"CA for other hosts", valid, "@cert-authority *.example " + public(ca), "isn't among the known hosts"},
		{"changed key", valid, "HOST " + public(other), "shows another key"},
	} {
		t.Run(c.name, func(t *testing.T) {
			text, l := startSFTPWith(t, host, func(c io.ReadWriteCloser) io.ReadWriteCloser { return c }, c.certificates...)
			known := strings.ReplaceAll(c.known, "HOST ", knownhosts.Normalize(l.Addr().String())+" ")
			if err := os.WriteFile(inHome("known_hosts"), []byte(known), 0o600); err != nil {
				t.Fatal(err)
			}
			_, err := open(t, text).List(t.Context())
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}
