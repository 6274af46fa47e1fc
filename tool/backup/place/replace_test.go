package place

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path"
	"strings"
	"sync/atomic"
	"testing"
)

// TestRefusedRename replaces a file on servers that do not rename onto an existing one, and expects
// it to survive if they refuse to rename the upload at all.
func TestRefusedRename(t *testing.T) {
	var broken atomic.Bool
	refuses := func(from, to string) bool {
		_, err := os.Stat(to)
		return err == nil || broken.Load() && strings.HasPrefix(path.Ext(from), ".partial-")
	}
	for _, text := range startRefusing(t, refuses) {
		p := open(t, text)
		broken.Store(false)
		write(t, p, "file", []byte("first"))
		write(t, p, "file", []byte("second"))
		broken.Store(true)
		if err := tryWrite(t, p, "file", []byte("third")); err == nil {
			t.Errorf("%s: the upload succeeded", text)
		}
		if files, err := p.List(t.Context()); len(files) != 1 || string(read(t, p, "file", 0)) != "second" {
			t.Errorf("%s contains %v, want only the second file: %v", text, files, err)
		}
	}
}

// TestCanceledReplacement cancels an upload when the old file has been moved away, and the new one
// is not yet in its place.
func TestCanceledReplacement(t *testing.T) {
	var interrupt atomic.Pointer[func()]
	refuses := func(from, to string) bool {
		if _, err := os.Stat(from + ".old"); err == nil {
			(*interrupt.Load())()
			return true
		}
		_, err := os.Stat(to)
		return err == nil
	}
	for _, text := range startRefusing(t, refuses) {
		p := open(t, text)
		write(t, p, "file", []byte("first"))
		ctx, cancel := context.WithCancel(t.Context())
		w, err := p.Create(ctx, "file")
		if err != nil {
			t.Fatal(err)
		}
		closed := make(chan struct{})
		stall := func() { cancel(); <-closed }
		interrupt.Store(&stall)
		_, _ = w.Write([]byte("second")) // Close returns any error.
		err = w.Close()
		close(closed)
		if !errors.Is(err, context.Canceled) {
			t.Errorf("%s: the upload ends with %v", text, err)
		}
		files, err := p.List(t.Context())
		if len(files) != 1 || files[0].Name != "file" || string(read(t, p, "file", 0)) != "first" {
			t.Errorf("%s contains %v, want only the first file: %v", text, files, err)
		}
	}
}

// TestAbortKeepsNewerFile has another client store the file while a replacement is interrupted. The
// server lacks the extension for atomic renames, but does overwrite files.
func TestAbortKeepsNewerFile(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	closed := make(chan struct{})
	p := open(t, startRefusing(t, func(from, to string) bool {
		if _, err := os.Stat(from + ".old"); err != nil {
			_ = os.Remove(to) // It may not exist.
			return false
		}
		if err := os.WriteFile(to, []byte("newer"), 0o600); err != nil {
			t.Error(err)
		}
		cancel()
		<-closed
		return true
	})[1])
	write(t, p, "file", []byte("first"))
	w, err := p.Create(ctx, "file")
	if err != nil {
		t.Fatal(err)
	}
	err = w.Close()
	close(closed)
	if got := string(read(t, p, "file", 0)); err == nil || got != "newer" {
		t.Errorf("the upload ends with %v, and the file contains %q", err, got)
	}
}

// startRefusing returns the URLs of an FTP and an SFTP server that refuse some renames.
func startRefusing(t *testing.T, refuses func(from, to string) bool) []string {
	ftpURL := (&ftpServer{refusesRename: refuses}).url(t, false)
	sftpURL, _ := startSFTPWith(t, newSigner(t), func(c io.ReadWriteCloser) io.ReadWriteCloser {
		return &intercepted{ReadWriteCloser: noPosixRename{c}, see: func(packet []byte) {
			const sftpRename = 18
			if packet[0] != sftpRename {
				return
			}
			if from := requestPath(packet); refuses(string(from), string(packet[13+len(from):])) {
				packet[0] = sftpExtended
			}
		}}
	})
	return []string{ftpURL, sftpURL}
}

// noPosixRename hides an SFTP server's extension for atomic renames.
type noPosixRename struct{ io.ReadWriteCloser }

func (c noPosixRename) Write(b []byte) (int, error) {
	return c.ReadWriteCloser.Write(bytes.ReplaceAll(b, []byte("posix-rename"), []byte("other-rename")))
}
