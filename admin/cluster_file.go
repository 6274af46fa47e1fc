package admin

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/fsutil"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport"
)

// This file maintains cluster-config-file (by default nodes.conf in dir) for external tools. As in
// Redis, it contains the output of CLUSTER NODES. The node reads it only to check who wrote it.
//
// The node holds a lock on the file, as Redis does. If two nodes are configured with the same path,
// the second one detects the lock and runs without the file. Updates go to a temporary file, which
// is locked and then renamed.

// nodesFileEvery is the interval between checks for an outdated file while the cluster is changing.
// Otherwise, the interval is one second.
const nodesFileEvery = 100 * time.Millisecond

// errNodesFileTaken follows the message that redis-server logs when it cannot lock the file.
var errNodesFileTaken = errors.New("the cluster configuration file is already used by a different node: different nodes need different cluster configuration files")

// nodesFile tracks the file that this node last wrote. The zero value is ready to use.
type nodesFile struct {
	mu      sync.Mutex
	path    string
	held    *os.File // The locked file, or nil if it has not been acquired.
	text    string   // Its content.
	state   nodesState
	problem string // The last error that was logged.
}

// nodesState holds the inputs of the file's content, so that changes can be detected cheaply.
type nodesState struct {
	m     *slots.Map
	marks string
}

// manyNodes is the cluster size above which writes are throttled, to one every 1 to 10 seconds.
// Both the file's length and the rate of changes grow with the number of nodes.
const manyNodes = 16

// KeepNodesFile keeps cluster-config-file up to date until stop closes.
func (cc *ClusterCommands) KeepNodesFile(stop <-chan struct{}) {
	if !cc.a.Node.Router.Cluster() {
		return
	}
	f := &cc.a.nodesFile
	for {
		if err := cc.writeNodesFile(false); err != nil && err.Error() != f.problem {
			f.problem = err.Error()
			cc.a.Warn("cannot write the cluster configuration file that tools read", "directive", "cluster-config-file", "reason", err)
		} else if err == nil {
			f.problem = ""
		}
		next, changed := cc.a.Node.Pace.Next(nodesFileEvery, time.Second)
		if n := len(cc.a.Node.Map().Nodes); n > manyNodes {
			next, changed = time.After(min(time.Duration(n)*time.Second/manyNodes, 10*time.Second)), nil
		}
		select {
		case <-next:
		case <-changed:
		case <-stop:
			f.mu.Lock()
			defer f.mu.Unlock()
			f.release()
			return
		}
	}
}

// clusterSaveConfig implements CLUSTER SAVECONFIG.
func (cc *ClusterCommands) clusterSaveConfig(s *transport.Session, _ [][]byte) {
	if err := cc.writeNodesFile(true); err != nil {
		s.Error("ERR error saving the cluster node config: " + strings.ReplaceAll(err.Error(), "\n", " "))
		return
	}
	s.OK()
}

// writeNodesFile rewrites the file if it is outdated. With force, it always writes and syncs it.
func (cc *ClusterCommands) writeNodesFile(force bool) error {
	f, c := &cc.a.nodesFile, cc.a.Config.Current()
	state := nodesState{cc.a.Node.Map(), cc.a.marks.text()}
	f.mu.Lock()
	defer f.mu.Unlock()
	path := c.Path(c.ClusterConfigFile)
	if path != f.path { // CONFIG SET dir
		f.release()
		f.path = path
	}
	if !force && f.held != nil && state == f.state {
		return nil
	}
	if f.held == nil {
		if err := f.acquire(cc.a.Node.ID(), cc.a.RDB.MoveFound); err != nil {
			return err
		}
	}
	text := cc.nodesText(false, false, false) + fmt.Sprintf("vars currentEpoch %d lastVoteEpoch %d\n", currentEpoch(state.m), cc.lastTerm())
	if force || text != f.text {
		if err := f.replace(text, force); err != nil {
			return err
		}
	}
	f.state = state
	return nil
}

// lastTerm returns the newest term in which this node may have voted, in the control group.
func (cc *ClusterCommands) lastTerm() uint64 {
	if c := cc.a.Node.Control(); c != nil {
		return c.Status().Term
	}
	return 0
}

// acquire opens and locks the file. If it was written by a node other than id, such as a
// redis-server, it is moved aside first.
func (f *nodesFile) acquire(id string, moveAside func(path string) error) error {
	for {
		held, err := lockedFile(f.path, os.O_RDWR|os.O_CREATE)
		if err != nil {
			return err
		}
		there, err := os.Stat(f.path)
		if mine, merr := held.Stat(); err != nil || merr != nil || !os.SameFile(there, mine) {
			held.Close() // The file was replaced before it was locked.
			if err == nil {
				continue
			}
			return errors.Join(err, merr)
		}
		text, err := io.ReadAll(io.LimitReader(held, nodesFileLimit))
		if err != nil {
			held.Close()
			return err
		}
		if owner := nodesFileOwner(string(text)); owner != "" && owner != id {
			held.Close()
			if err := moveAside(f.path); err != nil {
				return err
			}
			continue
		}
		f.held, f.text = held, string(text)
		return nil
	}
}

// nodesFileLimit is the number of bytes to read when looking for a file's owner.
const nodesFileLimit = 4 << 20

// nodesFileOwner returns the ID on the file's "myself" line, or "" if there is none.
func nodesFileOwner(text string) string {
	for line := range strings.SplitSeq(text, "\n") {
		if fields := strings.Fields(line); len(fields) > 2 && strings.HasPrefix(fields[2], "myself") {
			return fields[0]
		}
	}
	return ""
}

// lockedFile opens and locks a file. It fails if another process holds the lock.
func lockedFile(path string, how int) (*os.File, error) {
	file, err := os.OpenFile(path, how, 0o644)
	if err != nil {
		return nil, err
	}
	if err := lockFile(file); err != nil {
		file.Close()
		return nil, err
	}
	return file, nil
}

// lockFile locks a file until it is closed. It fails if another process holds the lock.
func lockFile(file *os.File) error {
	err := unix.Flock(int(file.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		err = errNodesFileTaken
	}
	if err != nil {
		return fmt.Errorf("%s: %w", file.Name(), err)
	}
	return nil
}

// replace atomically replaces the file's content. The new file is locked before it gets its name.
func (f *nodesFile) replace(text string, sync bool) error {
	o := fsutil.Options{
		Temp: fmt.Sprintf("%s.tmp-%d", f.path, os.Getpid()),
		Mode: 0o644, Durability: fsutil.SyncNothing, KeepOpen: true,
	}
	if sync {
		o.Durability = fsutil.SyncContent
	}
	next, err := fsutil.Create(f.path, o)
	if err != nil {
		return err
	}
	defer next.Abort()
	if err := lockFile(next.File); err != nil {
		return err
	}
	if _, err := next.WriteString(text); err != nil {
		return err
	}
	if err := next.Commit(); err != nil {
		return err
	}
	f.held.Close()
	f.held, f.text = next.File, text
	return nil
}

func (f *nodesFile) release() {
	if f.held != nil {
		f.held.Close() // This also releases the lock.
	}
	f.held, f.text, f.state = nil, "", nodesState{}
}
