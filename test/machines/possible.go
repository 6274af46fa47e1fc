package machines

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
)

// What a network consists of has one of these before its ID.
const (
	spacePrefix  = "quorate-"
	bridgePrefix = "qb"
	namesPrefix  = "quorate-hosts-"

	spacesDir = "/run/netns" // where ip has the names of namespaces
)

var errNotAllowed = errors.New("that needs Linux, and root or user namespaces")

// Possible returns nil if New, with broken and slow links, works here, and otherwise why not. The answer is printed the first time
// if it is no.
var Possible = sync.OnceValue(func() error {
	err := errNotAllowed
	if _, missing := exec.LookPath("mount"); missing != nil { // Command needs it.
		err = missing
	} else if os.Getuid() == 0 {
		var w *Network
		if w, err = New(1); err == nil {
			err = errors.Join(w.Lose(0, 0, 50), w.Slow(0), w.Heal(), w.Close())
		}
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "no machines for tests can be made here, and servers share the loopback interface:", err)
	}
	return err
})

var made atomic.Int32

// newID returns what distinguishes a network of this process from all others: its process and a number. Before the first
// it removes what processes have left that were killed.
func newID() string {
	n := made.Add(1)
	if n == 1 {
		removeLeft()
	}
	return fmt.Sprintf("%xn%x", os.Getpid(), n)
}

// removeLeft removes the networks of processes that don't run any more. Another process may be doing the same, so that errors
// mean nothing.
func removeLeft() {
	dead := func(id string) bool {
		pid, _, found := strings.Cut(id, "n")
		n, err := strconv.ParseInt(pid, 16, 32)
		if !found || err != nil {
			return false // not one of ours
		}
		_, err = os.Stat(fmt.Sprint("/proc/", n))
		return errors.Is(err, os.ErrNotExist)
	}
	for _, left := range []struct {
		pattern string
		remove  func(path string) error
	}{
		{filepath.Join(spacesDir, spacePrefix+"*"), func(path string) error { return ip("", "netns del "+filepath.Base(path)) }},
		{"/sys/class/net/" + bridgePrefix + "*", func(path string) error { return ip("", "link del "+filepath.Base(path)) }},
		{filepath.Join(os.TempDir(), namesPrefix+"*"), os.Remove},
	} {
		found, _ := filepath.Glob(left.pattern) // the patterns are well-formed
		for _, path := range found {
			name := filepath.Base(path)
			for _, prefix := range []string{namesPrefix, spacePrefix, bridgePrefix} {
				name = strings.TrimPrefix(name, prefix)
			}
			if id, _, _ := strings.Cut(name, "-"); dead(id) {
				_ = left.remove(path)
			}
		}
	}
}
