// Package local serves the manager's API on a local Unix socket, which is in the manager's
// directory. The API is the same as on port 9443. It needs no password, because a user who can
// open the socket can already read the manager's whole state.
package local

import (
	"errors"
	"net"
	"os"
	"path/filepath"
)

// Path returns the path of the socket in a manager's directory.
func Path(dir string) string { return filepath.Join(dir, "api") }

// Listen opens the socket, replacing any that an earlier manager left. It creates the socket in a
// private directory, and moves it into place only after restricting it to its owner.
func Listen(dir string) (net.Listener, error) {
	private, err := os.MkdirTemp(dir, ".api") // which has mode 0700
	if err != nil {
		return nil, err
	}
	path := filepath.Join(private, "api")
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, errors.Join(err, os.Remove(private))
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false) // the socket is renamed below
	if err = os.Chmod(path, 0o600); err == nil {
		err = os.Rename(path, Path(dir))
	}
	if err = errors.Join(err, os.RemoveAll(private)); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}
