package local

import (
	"cmp"
	"sync/atomic"

	"github.com/quorate/quorate/internal/monotonic"
	"github.com/quorate/quorate/resp"
)

// Error replies about running scripts. Their texts are those of Redis.
const (
	ErrNotBusy      = "NOTBUSY No scripts in execution right now."
	ErrUnkillable   = "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command."
	ErrBusyScript   = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
	ErrBusyFunction = "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
)

// AsideCall is one run of a command that does not take the shard's lock. See call.Command.Aside.
type AsideCall struct {
	*resp.Writer
	Running *Running
	Stats   *Stats
	Now     int64 // Unix ms
}

// Turn is a lock that lets one script at a time on the read path exceed the basic memory allowance.
// It cannot deadlock, because its holder never waits. The zero value is ready to use. It is safe
// for concurrent use.
type Turn struct {
	taken   atomic.Bool
	changed atomic.Pointer[chan struct{}] // Closed to wake the waiters. Nil if there are none.
}

// Take acquires the lock. It returns false if the script is aborted first.
func (t *Turn) Take(s *Script) bool {
	for {
		changed := t.changed.Load()
		if changed == nil {
			next := make(chan struct{})
			t.changed.CompareAndSwap(nil, &next)
			continue
		}
		if s.Stop.Load() {
			return false
		}
		if t.taken.CompareAndSwap(false, true) {
			return true
		}
		<-*changed
	}
}

// Give releases the lock.
func (t *Turn) Give() {
	t.taken.Store(false)
	t.wakeWaiters()
}

// wakeWaiters makes all waiting scripts check the lock and their Stop flag again.
func (t *Turn) wakeWaiters() {
	if changed := t.changed.Swap(nil); changed != nil {
		close(*changed)
	}
}

// Running tracks the scripts that are running in all shards of a node, for SCRIPT KILL and the BUSY
// error. The zero value is ready to use. It is safe for concurrent use without a shard's lock,
// which a running script holds.
type Running struct {
	n       atomic.Int32 // The number of used slots. More scripts may run untracked.
	slots   [64]atomic.Pointer[Script]
	Large   Turn // Held by the script that may allocate a lot of memory.
	Reads   Gate // For the read path, under a memory limit.
	DryRuns Gate // Separate, because they wait for shards whose locks those reads hold.

	largeLogged Gate // See AwaitLargeLogged.
}

// AwaitLargeLogged waits for the turn of a logged script that allocates a lot of memory. It is separate
// from Large, whose holder may be a dry run that waits for the shard of that script.
func (r *Running) AwaitLargeLogged() (end func()) {
	r.largeLogged.Enter(1)
	return r.largeLogged.Leave
}

// Script describes a running script or function.
type Script struct {
	Stop     atomic.Bool // Set to abort the script.
	Deposed  atomic.Bool // Its shard has aborted it, so it may run again at the next primary.
	Shard    *Stats      // Identifies the shard on which it runs.
	Function bool
	Logged   bool     // It runs from the log, so aborting it would make replicas diverge.
	Name     string   // The function's name.
	Command  [][]byte // The command that started it.
	Since    int64    // When Running.Begin was called: a reading of package monotonic, in milliseconds.
	Entered  bool     // Running.Begin has registered it.
}

// NowMilli returns the time in the unit of Script.Since. That is the Unix time, until the system's
// clock is set.
func NowMilli() int64 { return monotonic.Now() / 1e6 }

// Begin registers a script until End is called. It returns false if all slots are in use, in which
// case the script cannot be killed.
func (r *Running) Begin(s *Script) bool {
	s.Since = NowMilli()
	for i := range r.slots {
		if r.slots[i].Load() == nil && r.slots[i].CompareAndSwap(nil, s) {
			r.n.Add(1)
			return true
		}
	}
	return false
}

// End unregisters a script that Begin has registered.
func (r *Running) End(s *Script) {
	for i := range r.slots {
		if r.slots[i].CompareAndSwap(s, nil) {
			r.n.Add(-1)
			return
		}
	}
}

// Oldest returns the script that has been running for the longest time, or nil.
func (r *Running) Oldest() *Script {
	return r.oldestOf(func(*Script) bool { return true })
}

// oldestOf is like Oldest, for the scripts that match.
func (r *Running) oldestOf(match func(*Script) bool) (first *Script) {
	if r.n.Load() == 0 {
		return nil
	}
	for i := range r.slots {
		if s := r.slots[i].Load(); s != nil && match(s) && (first == nil || s.Since < first.Since) {
			first = s
		}
	}
	return first
}

// Busy returns the BUSY error if a script has been running for at least limit milliseconds at the
// time now (see NowMilli). Otherwise it returns "".
func (r *Running) Busy(now, limit int64) string {
	s := r.Oldest()
	switch {
	case s == nil || now-s.Since < limit:
		return ""
	case s.Function:
		return ErrBusyFunction
	}
	return ErrBusyScript
}

// Any reports whether any script is running.
func (r *Running) Any() bool { return r.n.Load() > 0 }

// Kill implements SCRIPT KILL and FUNCTION KILL. It returns the error reply, or "".
func (r *Running) Kill(function bool) string {
	s := r.Oldest()
	if s != nil && s.Logged {
		// A logged script in one shard must not shield a script that can be killed in another.
		s = cmp.Or(r.oldestOf(func(s *Script) bool { return !s.Logged && s.Function == function }), s)
	}
	switch {
	case s == nil:
		return ErrNotBusy
	case !function && s.Function:
		return ErrBusyFunction
	case function && !s.Function:
		return ErrBusyScript
	case s.Logged:
		return ErrUnkillable
	}
	s.Abort(r)
	return ""
}

// Abort asks the script to stop, if it can be stopped.
func (s *Script) Abort(r *Running) {
	s.Stop.Store(true)
	r.Large.wakeWaiters()
}

// EndAll aborts the scripts of a shard that is closing or has lost its leadership. If shard is nil,
// it aborts those of all shards. Logged scripts continue.
func (r *Running) EndAll(shard *Stats) {
	for i := range r.slots {
		if s := r.slots[i].Load(); s != nil && (shard == nil || s.Shard == shard) {
			if shard != nil && !s.Stop.Load() {
				s.Deposed.Store(true)
			}
			s.Abort(r)
		}
	}
}
