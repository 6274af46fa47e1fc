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

// State returns the last known cluster state, or nil if the machine is in no cluster. The caller
// must not modify it.
func (c *core) State() *state.State {
	if current := c.cluster.Load(); current != nil {
		return current.State()
	}
	return nil
}

// stored is like State, but returns the state as the system database has it or is about to have it,
// without newer addresses.
func (c *core) stored() *state.State {
	if current := c.cluster.Load(); current != nil {
		return current.Stored()
	}
	return nil
}

// Change edits the cluster state. See [cluster.Cluster.Change].
func (c *core) Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error) {
	current := c.cluster.Load()
	if current == nil {
		return nil, &state.Problem{Code: "node_not_in_cluster", Text: "this machine is not in a cluster", Busy: true}
	}
	return current.Change(ctx, who, edit)
}

// AsOf returns when the state was last known to be current. It returns the zero time while the
// manager has read only its local file.
func (c *core) AsOf() time.Time {
	if current := c.cluster.Load(); current != nil {
		return current.AsOf()
	}
	return time.Time{}
}

// Machine returns this machine's ID, or 0 if it is in no cluster.
func (c *core) Machine() int {
	if current := c.cluster.Load(); current != nil {
		return current.Machine()
	}
	return 0
}

// Restart returns a channel that is closed when the caller must close this manager and open a new
// one. This happens after the machine has left its cluster and deleted its data, and after a
// recovery from the loss of the majority.
func (c *core) Restart() <-chan struct{} { return c.restart }

// requestRestart closes the channel of Restart. The next manager starts from the newest state.
func (c *core) requestRestart() { c.restarting.Do(func() { close(c.restart) }) }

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

// Events returns entries of the cluster log, newest first.
func (c *core) Events(ctx context.Context, most int, since, until time.Time) ([]system.Event, error) {
	return c.cluster.Load().Events(ctx, most, since, until)
}
