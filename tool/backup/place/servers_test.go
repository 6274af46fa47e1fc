package place

import (
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"io"
	"log"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"
)

// breaking is a listener whose connections end after so many bytes in one direction, as long as there are breaks left.
type breaking struct {
	net.Listener
	after  int64
	breaks atomic.Int64
}

func listen(t *testing.T) *breaking {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return &breaking{Listener: l}
}

func (l *breaking) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return &breakingConn{Conn: c, l: l}, err
}

type breakingConn struct {
	net.Conn
	l       *breaking
	in, out int64
}

func (c *breakingConn) count(sum *int64, n int) error {
	if *sum += int64(n); *sum > c.l.after && c.l.breaks.Load() > 0 && c.l.breaks.Add(-1) >= 0 {
		return errors.Join(errors.New("broken"), c.Conn.Close())
	}
	return nil
}

func (c *breakingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if broken := c.count(&c.in, n); broken != nil {
		return n, broken
	}
	return n, err
}

// Write sends a little at a time: else all of a file may be there when the connection breaks.
func (c *breakingConn) Write(b []byte) (sent int, err error) {
	for sent < len(b) && err == nil {
		var n int
		n, err = c.Conn.Write(b[sent:min(len(b), sent+16<<10)])
		sent += n
		if broken := c.count(&c.out, n); broken != nil {
			return sent, broken
		}
	}
	return sent, err
}

// startS3 returns the URL of a bucket.
func startS3(t *testing.T) (string, *breaking) {
	t.Helper()
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(gofakes3.New(backend).Server())
	l := listen(t)
	s.Listener.Close()
	s.Listener = l
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.Start()
	t.Cleanup(s.Close)
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "hush-hush")
	t.Setenv("AWS_CONFIG_FILE", filepath.Join(t.TempDir(), "config"))
	return "s3://backups/of/monday?endpoint=" + s.URL, l
}

// startSFTP returns the URL of a directory that isn't there, with the password in it. HOME has the known hosts.
func startSFTP(t *testing.T) (string, *breaking) {
	t.Helper()
	return startSFTPWith(t, newSigner(t), func(c io.ReadWriteCloser) io.ReadWriteCloser { return c })
}

func newSigner(t *testing.T) ssh.Signer {
	t.Helper()
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ssh.NewSignerFromKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

// startSFTPWith is startSFTP with a given host key, more host keys or certificates, and a filter
// between the SFTP server and its client.
func startSFTPWith(t *testing.T, key ssh.Signer, filter func(io.ReadWriteCloser) io.ReadWriteCloser, more ...ssh.Signer) (string, *breaking) {
	t.Helper()
	config := &ssh.ServerConfig{PasswordCallback: func(c ssh.ConnMetadata, password []byte) (*ssh.Permissions, error) {
		if c.User() != "ann" || string(password) != "hush/hush" {
			return nil, errors.New("no")
		}
		return nil, nil
	}}
	for _, k := range append(more, key) {
		config.AddHostKey(k)
	}
	l := listen(t)
	t.Cleanup(func() { l.Close() })
	// Ends with the listener, and each connection with its client.
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go serveSFTP(c, config, filter)
		}
	}()
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("SSH_AUTH_SOCK", "")
	if err := os.Mkdir(filepath.Join(home, ".ssh"), 0o700); err != nil {
		t.Fatal(err)
	}
	line := knownhosts.Line([]string{l.Addr().String()}, key.PublicKey())
	if err := os.WriteFile(filepath.Join(home, ".ssh/known_hosts"), []byte(line+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return "sftp://ann:hush%2Fhush@" + l.Addr().String() + filepath.Join(t.TempDir(), "monday"), l
}

func serveSFTP(c net.Conn, config *ssh.ServerConfig, filter func(io.ReadWriteCloser) io.ReadWriteCloser) {
	defer c.Close()
	_, channels, requests, err := ssh.NewServerConn(c, config)
	if err != nil {
		return
	}
	go ssh.DiscardRequests(requests)
	for offered := range channels {
		channel, requests, err := offered.Accept()
		if err != nil {
			return
		}
		go func() {
			for r := range requests {
				_ = r.Reply(r.Type == "subsystem", nil)
			}
		}()
		if s, err := sftp.NewServer(filter(channel)); err == nil {
			if err := s.Serve(); errors.Is(err, io.EOF) {
				s.Close()
			}
		}
	}
}
