package machine

import (
	"context"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/manager/cluster"
	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// core is what all parts of a manager share: its options, its cluster and its lifetime. It refers
// to no part, and is safe for concurrent use.
type core struct {
	opt     Options
	cluster atomic.Pointer[cluster.Cluster] // Nil until the machine is in a cluster.

	ctx        context.Context // Done when the manager closes.
	stop       context.CancelFunc
	wg         sync.WaitGroup
	restart    chan struct{} // See Restart.
	restarting sync.Once
}

// State returns what this machine knows of the cluster, nil if it is in none. Nobody changes it.
func (c *core) State() *state.State {
	if current := c.cluster.Load(); current != nil {
		return current.State()
	}
	return nil
}

// stored returns the state as the system database has it, or is to have it; nil like State.
func (c *core) stored() *state.State {
	if current := c.cluster.Load(); current != nil {
		return current.Stored()
	}
	return nil
}

// Change edits the state: see cluster.Change.
func (c *core) Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error) {
	current := c.cluster.Load()
	if current == nil {
		return nil, &state.Problem{Code: "node_not_in_cluster", Text: "this machine is not in a cluster", Busy: true}
	}
	return current.Change(ctx, who, edit)
}

// AsOf returns when the state was last known to be the newest. It is the zero time if this process hasn't read the system database yet, and works by
// the file.
func (c *core) AsOf() time.Time {
	if current := c.cluster.Load(); current != nil {
		return current.AsOf()
	}
	return time.Time{}
}

// Machine returns the number of this machine, 0 if it is in no cluster.
func (c *core) Machine() int {
	if current := c.cluster.Load(); current != nil {
		return current.Machine()
	}
	return 0
}

// Restart is closed when another manager has to begin in place of this one: the machine has left its cluster, and has nothing of it any more, or the
// cluster goes on without most of its machines.
func (c *core) Restart() <-chan struct{} { return c.restart }

// beginAnew has this manager end and another one begin in its place, with what the machines know then.
func (c *core) beginAnew() { c.restarting.Do(func() { close(c.restart) }) }

func (c *core) path(name string) string { return filepath.Join(c.opt.Dir, name) }

// memory returns how many bytes this machine has for databases.
func (c *core) memory() int64 {
	if c.opt.Memory != 0 {
		return c.opt.Memory
	}
	return host.Memory()
}

// spawn starts a goroutine that Manager.Close waits for. run must return when c.ctx is done.
func (c *core) spawn(run func()) { c.wg.Go(run) }

// Events returns what has happened in the cluster, the newest first.
func (c *core) Events(ctx context.Context, most int, since, until time.Time) ([]system.Event, error) {
	return c.cluster.Load().Events(ctx, most, since, until)
}
