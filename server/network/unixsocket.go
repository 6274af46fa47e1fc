package network

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/user"
	"strconv"
	"sync"
	"syscall"
)

// unixListener is the listener of unixsocket. Closing it removes the socket's file, unless
// another server has put its own there.
type unixListener struct {
	net.Listener
	path   string
	file   fs.FileInfo
	remove sync.Once
}

// longestPath is how many bytes the path of a socket may have: the system keeps it with a zero behind it.
const longestPath = len(syscall.RawSockaddrUnix{}.Path) - 1

// listenUnix listens on a Unix socket at path, in the place of one that nobody listens on any
// more. With perm and group the file has these permissions and belongs to this group before
// anybody can connect; 0 leaves them to the umask, "" to the process's group.
func listenUnix(path string, perm uint32, group string) (net.Listener, error) {
	if len(path) > longestPath {
		return nil, fmt.Errorf("the path is %d bytes long, but the limit for a socket is %d", len(path), longestPath)
	}
	gid, err := groupID(group)
	if err != nil {
		return nil, err
	}
	if err := removeStale(path); err != nil {
		return nil, err
	}
	// Package net has no place between bind and listen.
	syscall.ForkLock.RLock()
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), path)
	defer f.Close() // net.FileListener has a copy
	if err := syscall.Bind(fd, &syscall.SockaddrUnix{Name: path}); err != nil {
		return nil, err
	}
	l, err := startListening(f, fd, path, perm, gid)
	if err != nil {
		_ = os.Remove(path) // the error is what matters
		return nil, err
	}
	return l, nil
}

// groupID finds a group by its name. -1 leaves a file's group as it is.
func groupID(name string) (int, error) {
	if name == "" {
		return -1, nil
	}
	g, err := user.LookupGroup(name)
	if err != nil {
		return 0, fmt.Errorf("unixsocketgroup: %w", err)
	}
	return strconv.Atoi(g.Gid)
}

func startListening(f *os.File, fd int, path string, perm uint32, gid int) (net.Listener, error) {
	if gid >= 0 {
		if err := os.Chown(path, -1, gid); err != nil {
			return nil, fmt.Errorf("unixsocketgroup: %w", err)
		}
	}
	if perm != 0 {
		if err := os.Chmod(path, fs.FileMode(perm)); err != nil {
			return nil, err
		}
	}
	info, err := os.Lstat(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Listen(fd, syscall.SOMAXCONN); err != nil {
		return nil, err
	}
	l, err := net.FileListener(f)
	if err != nil {
		return nil, err
	}
	return &unixListener{Listener: l, path: path, file: info}, nil
}

// removeStale removes the socket that a process has left behind. It is an error if somebody
// listens there, or if it is no socket at all.
func removeStale(path string) error {
	info, err := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode().Type() != fs.ModeSocket:
		return errors.New("the path exists and is not a socket")
	}
	conn, err := net.Dial("unix", path)
	switch {
	case err == nil:
		_ = conn.Close() // it was only to see who is there
		return syscall.EADDRINUSE
	case !errors.Is(err, syscall.ECONNREFUSED):
		return err
	}
	return os.Remove(path)
}

// Close implements net.Listener.
func (l *unixListener) Close() error {
	err := l.Listener.Close()
	l.remove.Do(func() {
		if now, statErr := os.Lstat(l.path); statErr == nil && os.SameFile(now, l.file) {
			err = errors.Join(err, os.Remove(l.path))
		}
	})
	return err
}
