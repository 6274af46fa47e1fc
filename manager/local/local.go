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

// Path returns where the socket of a manager is.
func Path(dir string) string { return filepath.Join(dir, "api") }

// Listen opens the socket in place of one that an earlier manager has left. It comes into its place when only its owner can open it any more.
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
	l.(*net.UnixListener).SetUnlinkOnClose(false) // by then it is elsewhere
	if err = os.Chmod(path, 0o600); err == nil {
		err = os.Rename(path, Path(dir))
	}
	if err = errors.Join(err, os.RemoveAll(private)); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}
