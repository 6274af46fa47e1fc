package place

import (
	"bytes"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
)

// Types of SFTP requests.
const (
	sftpOpen, sftpClose, sftpRead = 3, 4, 5
	sftpSetstat, sftpFsetstat     = 9, 10
	sftpStat                      = 17
	sftpExtended                  = 200 // the server refuses it: the path or handle becomes its name
)

// intercepted passes each request to a function, which may change it, before the server gets it.
type intercepted struct {
	io.ReadWriteCloser
	see     func(packet []byte)
	pending bytes.Buffer
}

func (c *intercepted) Read(b []byte) (int, error) {
	if c.pending.Len() == 0 {
		var size uint32
		if err := binary.Read(c.ReadWriteCloser, binary.BigEndian, &size); err != nil {
			return 0, err
		}
		packet := make([]byte, size)
		if _, err := io.ReadFull(c.ReadWriteCloser, packet); err != nil {
			return 0, err
		}
		c.see(packet)
		c.pending.Write(append(binary.BigEndian.AppendUint32(nil, size), packet...))
	}
	return c.pending.Read(b)
}

// startIntercepted returns the URL of an SFTP location whose requests see gets first.
func startIntercepted(t *testing.T, see func(packet []byte)) string {
	t.Helper()
	text, _ := startSFTPWith(t, newSigner(t), func(c io.ReadWriteCloser) io.ReadWriteCloser { return &intercepted{ReadWriteCloser: c, see: see} })
	return text
}

// requestPath returns the path in a request. It follows the type, the ID and its length.
func requestPath(packet []byte) []byte { return packet[9:][:binary.BigEndian.Uint32(packet[5:])] }

// TestSFTPWithoutChmod expects files to arrive, with one warning.
func TestSFTPWithoutChmod(t *testing.T) {
	text := startIntercepted(t, func(packet []byte) {
		if packet[0] == sftpSetstat || packet[0] == sftpFsetstat {
			packet[0] = sftpExtended
		}
	})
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

// TestSFTPDirectoryRemoved removes the empty directory just before the first file is created in it,
// as another client does that has created the directory and closes the location.
func TestSFTPDirectoryRemoved(t *testing.T) {
	var once sync.Once
	p := open(t, startIntercepted(t, func(packet []byte) {
		if packet[0] == sftpOpen {
			once.Do(func() {
				if err := os.Remove(filepath.Dir(string(requestPath(packet)))); err != nil {
					t.Error(err)
				}
			})
		}
	}))
	write(t, p, "file", []byte("content"))
}

// TestSFTPHidesOpenFiles replaces a file with one of the same size, on a server that does not show
// a file before it is closed.
func TestSFTPHidesOpenFiles(t *testing.T) {
	var hidden atomic.Bool
	p := open(t, startIntercepted(t, func(packet []byte) {
		switch packet[0] {
		case sftpOpen, sftpClose:
			hidden.Store(packet[0] == sftpOpen)
		case sftpStat:
			if path := requestPath(packet); hidden.Load() && bytes.Contains(path, []byte(".partial-")) {
				path[len(path)-1] = '!'
			}
		}
	}))
	write(t, p, "file", []byte("old"))
	write(t, p, "file", []byte("new"))
	if got := read(t, p, "file", 0); string(got) != "new" {
		t.Errorf("read %q", got)
	}
}

// TestSFTPFileReplaced reads from a server that fails the read of a file that has been replaced
// since it was opened.
func TestSFTPFileReplaced(t *testing.T) {
	var opens, staleUntil atomic.Int64
	p := open(t, startIntercepted(t, func(packet []byte) {
		if packet[0] == sftpOpen {
			opens.Add(1)
		}
		if packet[0] == sftpRead && opens.Load() <= staleUntil.Load() {
			packet[0] = sftpExtended
		}
	}))
	write(t, p, "log", []byte("first"))
	r, err := p.Open(t.Context(), "log", 0)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	write(t, p, "log", []byte("first, second"))
	staleUntil.Store(opens.Load())
	if got, err := io.ReadAll(r); err != nil || string(got) != "first, second" || r.Size() != int64(len(got)) {
		t.Errorf("read %q of %d bytes: %v", got, r.Size(), err)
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
		{"CA for other hosts", valid, "@cert-authority *.example " + public(ca), "is not in the known hosts"},
		{"changed key", valid, "HOST " + public(other), "host key differs"},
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

// TestSFTPCloseAfterRead expects no error if the server fails to close a file that has been read.
func TestSFTPCloseAfterRead(t *testing.T) {
	var fail atomic.Bool
	p := open(t, startIntercepted(t, func(packet []byte) {
		if packet[0] == sftpClose && fail.Load() {
			packet[0] = sftpExtended
		}
	}))
	write(t, p, "log", []byte("content"))
	fail.Store(true)
	r, err := p.Open(t.Context(), "log", 0)
	if err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(r)
	if err = errors.Join(err, r.Close()); err != nil || string(got) != "content" {
		t.Errorf("read %q: %v", got, err)
	}
}

// TestSFTPDirectoryCreated lists a location while another client creates it.
func TestSFTPDirectoryCreated(t *testing.T) {
	p := open(t, startIntercepted(t, func(packet []byte) {
		if packet[0] == sftpStat {
			if err := os.MkdirAll(filepath.Join(string(requestPath(packet)), "inner"), 0o700); err != nil {
				t.Error(err)
			}
		}
	}))
	// The first Stat follows the listing that has found no directory.
	if files, err := p.List(t.Context()); err != nil || len(files) != 1 {
		t.Errorf("listed %v: %v", files, err)
	}
}
