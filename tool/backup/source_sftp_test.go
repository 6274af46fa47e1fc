package backup

import (
	"crypto/ed25519"
	"errors"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pkg/sftp"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/quorate/quorate/archive"
)

// startSFTP serves this machine's files on loopback, and returns a function that makes their URLs.
func startSFTP(t *testing.T) (urlOf func(path string) string) {
	t.Helper()
	key, err := ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	config := &ssh.ServerConfig{NoClientAuth: true}
	config.AddHostKey(key)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	// Ends with the listener, and each connection with its client.
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go serveSFTP(c, config)
		}
	}()
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("SSH_AUTH_SOCK", "")
	known := filepath.Join(home, "known_hosts")
	if err := os.WriteFile(known, []byte(knownhosts.Line([]string{l.Addr().String()}, key.PublicKey())), 0o600); err != nil {
		t.Fatal(err)
	}
	return func(path string) string { return "sftp://ann:x@" + l.Addr().String() + path + "?known_hosts=" + known }
}

func serveSFTP(c net.Conn, config *ssh.ServerConfig) {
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
		_ = (<-requests).Reply(true, nil) // the request for the subsystem
		if s, err := sftp.NewServer(channel, sftp.ReadOnly()); err == nil {
			_ = s.Serve() // the client reports what fails
		}
	}
}

// TestSFTPDirectories expects a directory without a manifest to be recognized by its content.
func TestSFTPDirectories(t *testing.T) {
	urlOf := startSFTP(t)
	for file, want := range map[string]error{
		idOf("daily", time.Now()) + "/" + manifestName: ErrSeries,
		"orders/" + archive.AboutName:                  ErrArchives,
		"readme.txt":                                   fs.ErrNotExist,
	} {
		for _, name := range []string{"backups", "backups.rdb"} {
			dir := filepath.Join(t.TempDir(), name)
			put(t, dir, file)
			if _, err := Verify(t.Context(), VerifyOptions{From: urlOf(dir), DB: -1, Progress: io.Discard}); !errors.Is(err, want) {
				t.Errorf("%s with %s: got %v, want %v", name, file, err, want)
			}
		}
	}
}
