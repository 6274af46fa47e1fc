package place

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// messages collects what a location tells the user.
type messages struct {
	mu   sync.Mutex
	text strings.Builder
}

func (m *messages) say(format string, args ...any) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fmt.Fprintf(&m.text, format+"\n", args...)
}

func (m *messages) count(part string) int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return strings.Count(m.text.String(), part)
}

// openWithMessages opens a location and collects its messages.
func openWithMessages(t *testing.T, text string) (*Place, *messages) {
	t.Helper()
	m := &messages{}
	p, err := Open(text, Options{Timeout: 5 * time.Second, Patience: 5 * time.Second, Say: m.say})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { p.Close() })
	return p, m
}

// tryWrite writes a file and returns the error.
func tryWrite(t *testing.T, p *Place, name string, content []byte) error {
	t.Helper()
	w, err := p.Create(t.Context(), name)
	if err != nil {
		return err
	}
	_, _ = w.Write(content) // Close returns the same error
	return w.Close()
}

// url starts the server and returns the URL of a directory that does not exist yet.
func (s *ftpServer) url(t *testing.T, secure bool) string {
	t.Helper()
	s.root, s.l = t.TempDir(), listen(t)
	scheme, query := "ftp", ""
	if secure {
		cert, file := certificate(t)
		s.tls, scheme, query = &tls.Config{Certificates: []tls.Certificate{cert}}, "ftpes", "?cacert="+url.QueryEscape(file)
	}
	s.start(t)
	return scheme + "://ann:hush%2Fhush@" + s.l.Addr().String() + "/monday" + query
}

// TestFTPWithoutRestart uploads large files to servers that refuse or ignore REST before STOR.
func TestFTPWithoutRestart(t *testing.T) {
	smallPieces(t)
	for name, s := range map[string]*ftpServer{"refuses": {noRestart: true}, "refuses, TLS": {noRestart: true}, "ignores": {ignoresRestart: true}} {
		t.Run(name, func(t *testing.T) {
			p := open(t, s.url(t, strings.HasSuffix(name, "TLS")))
			for _, size := range []int{5*firstPiece + 17, 2 * firstPiece, 9} {
				write(t, p, "file", content(size))
				if got := read(t, p, "file", 0); !bytes.Equal(got, content(size)) {
					t.Errorf("read %d bytes that differ from the %d written", len(got), size)
				}
			}
			w, err := p.Create(t.Context(), "aborted")
			if err != nil {
				t.Fatal(err)
			}
			if _, err := w.Write(content(3 * firstPiece)); err != nil {
				t.Fatal(err)
			}
			if err := w.Abort(); err != nil {
				t.Error(err)
			}
			if files, err := p.List(t.Context()); err != nil || len(files) != 1 {
				t.Errorf("after an aborted upload: %v, %v", files, err)
			}
		})
	}
}

// TestFTPStreamInterrupted checks that an upload that cannot be resumed fails with advice and
// leaves the previous file.
func TestFTPStreamInterrupted(t *testing.T) {
	smallPieces(t)
	s := &ftpServer{noRestart: true}
	p := open(t, s.url(t, false))
	write(t, p, "file", []byte("before"))
	s.l.after = int64(3 * firstPiece)
	s.l.breaks.Store(1)
	if err := tryWrite(t, p, "file", content(20*firstPiece)); err == nil || !strings.Contains(err.Error(), "AllowStoreRestart") {
		t.Errorf("got %v", err)
	}
	if files, err := p.List(t.Context()); err != nil || len(files) != 1 || string(read(t, p, "file", 0)) != "before" {
		t.Errorf("after the failure: %v, %v", files, err)
	}
}

// TestFTPTimesWithoutMLSD checks the times of a server like vsftpd, in UTC and in local time.
func TestFTPTimesWithoutMLSD(t *testing.T) {
	for _, zone := range []*time.Location{time.UTC, time.FixedZone("west", -9*3600-1800)} {
		s := &ftpServer{noMLSD: true, zone: zone}
		p := open(t, s.url(t, false))
		write(t, p, "file", []byte("x"))
		check := func(want time.Time, requests int64) {
			t.Helper()
			if err := os.Chtimes(filepath.Join(s.root, "monday", "file"), want, want); err != nil {
				t.Fatal(err)
			}
			s.timeQueries.Store(0)
			files, err := p.List(t.Context())
			if err != nil || len(files) != 1 || !files[0].Changed.Equal(want) || s.timeQueries.Load() != requests {
				t.Errorf("%v: got %v, %v after %d MDTM commands; want %v after %d", zone, files, err, s.timeQueries.Load(), want, requests)
			}
		}
		now := time.Now().Truncate(time.Second)
		check(now.Add(-720*time.Hour), 1)
		check(now.Add(-720*time.Hour), 0)
		check(now, 1)
		check(now, 1)
	}
}

// TestFTPWithoutTimes expects one warning from a server that has neither MLSD nor MDTM.
func TestFTPWithoutTimes(t *testing.T) {
	p, said := openWithMessages(t, (&ftpServer{noMLSD: true, noMDTM: true}).url(t, false))
	write(t, p, "file", []byte("x"))
	for range 2 {
		if files, err := p.List(t.Context()); err != nil || len(files) != 1 || !files[0].Changed.IsZero() {
			t.Errorf("got %v, %v", files, err)
		}
	}
	if n := said.count("never deletes old files"); n != 1 {
		t.Errorf("%d warnings", n)
	}
}
