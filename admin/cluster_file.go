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

// cluster-config-file, by default nodes.conf in dir: what CLUSTER NODES replies, as redis-server keeps it, for tools that read it.
// The node never reads it back but to see whose it is.
//
// The file that is in place is locked, as redis-server does: so of two nodes with one name for it in one directory one
// notices it, and does without. The next text is written beside it, locked, and then takes the name.

// nodesFileEvery is how often the file is compared with the state while that changes; otherwise it is done once a second.
const nodesFileEvery = 100 * time.Millisecond

// errNodesFileTaken says what redis-server logs before it refuses to start.
var errNodesFileTaken = errors.New("the cluster configuration file is already used by a different node: different nodes need different cluster configuration files")

// nodesFile is the file as this node has written it last. The zero value is ready.
type nodesFile struct {
	mu      sync.Mutex
	path    string
	held    *os.File // the file in place, locked; nil: not this node's yet
	text    string   // in it
	of      nodesState
	problem string // that was logged
}

// nodesState is what the text is made of, to see whether it has changed.
type nodesState struct {
	m     *slots.Map
	marks string
}

// manyNodes is from where on the file is written once a second at the most, and more rarely with more: both its length and the changes grow with the nodes.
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

// writeNodesFile writes the file if it isn't as it should be, or with now in any case, and then waits for the disk.
func (cc *ClusterCommands) writeNodesFile(now bool) error {
	f, c := &cc.a.nodesFile, cc.a.Config.Current()
	state := nodesState{cc.a.Node.Map(), cc.a.marks.text()}
	f.mu.Lock()
	defer f.mu.Unlock()
	path := c.Path(c.ClusterConfigFile)
	if path != f.path { // CONFIG SET dir
		f.release()
		f.path = path
	}
	if !now && f.held != nil && state == f.of {
		return nil
	}
	if f.held == nil {
		if err := f.take(cc.a.Node.ID(), cc.a.RDB.MoveFound); err != nil {
			return err
		}
	}
	text := cc.nodesText(false, false, false) + fmt.Sprintf("vars currentEpoch %d lastVoteEpoch %d\n", currentEpoch(state.m), cc.lastTerm())
	if now || text != f.text {
		if err := f.replace(text, now); err != nil {
			return err
		}
	}
	f.of = state
	return nil
}

// lastTerm returns the newest term in which this node may have voted, in the control group.
func (cc *ClusterCommands) lastTerm() uint64 {
	if c := cc.a.Node.Control(); c != nil {
		return c.Status().Term
	}
	return 0
}

// take locks the file in place. One that another node has left, such as one of redis-server, is put aside first.
func (f *nodesFile) take(id string, aside func(path string) error) error {
	for {
		held, err := lockedFile(f.path, os.O_RDWR|os.O_CREATE)
		if err != nil {
			return err
		}
		there, err := os.Stat(f.path)
		if mine, merr := held.Stat(); err != nil || merr != nil || !os.SameFile(there, mine) {
			held.Close() // it was replaced meanwhile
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
			if err := aside(f.path); err != nil {
				return err
			}
			continue
		}
		f.held, f.text = held, string(text)
		return nil
	}
}

// nodesFileLimit is how much of a file is looked at to see whose it is.
const nodesFileLimit = 4 << 20

// nodesFileOwner returns the ID of the node that has written a file, "" if it isn't known.
func nodesFileOwner(text string) string {
	for _, line := range strings.Split(text, "\n") {
		if fields := strings.Fields(line); len(fields) > 2 && strings.HasPrefix(fields[2], "myself") {
			return fields[0]
		}
	}
	return ""
}

// lockedFile opens a file that no other process has locked.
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
		f.held.Close() // and unlocked
	}
	f.held, f.text, f.of = nil, "", nodesState{}
}
