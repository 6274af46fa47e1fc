package place

import (
	"bytes"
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
	for _, text := range []string{ftpURL, sftpURL} {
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

// noPosixRename hides an SFTP server's extension for atomic renames.
type noPosixRename struct{ io.ReadWriteCloser }

func (c noPosixRename) Write(b []byte) (int, error) {
	return c.ReadWriteCloser.Write(bytes.ReplaceAll(b, []byte("posix-rename"), []byte("other-rename")))
}
