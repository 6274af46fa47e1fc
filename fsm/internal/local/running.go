package local

import (
	"cmp"
	"sync/atomic"

	"github.com/quorate/quorate/resp"
)

const (
	ErrNotBusy      = "NOTBUSY No scripts in execution right now."
	ErrUnkillable   = "UNKILLABLE Sorry the script already executed write commands against the dataset. You can either wait the script termination or kill the server in a hard way using the SHUTDOWN NOSAVE command."
	ErrBusyScript   = "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
	ErrBusyFunction = "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
)

// AsideCall is a run of a command that needs no lock: see Command.Aside.
type AsideCall struct {
	*resp.Writer
	Running *Running
	Stats   *Stats
	Now     int64 // Unix ms
}

// Turn belongs to the one script on the read path that may allocate more than smallScript. The others wait, and hold up none: who has the
// turn waits for nothing. The zero value is ready. Safe for concurrent use.
type Turn struct {
	taken   atomic.Bool
	changed atomic.Pointer[chan struct{}] // closed when those who wait should look again; nil: nobody waits
}

// Take waits for the turn. False: the script was ended before.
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

// Give returns the turn.
func (t *Turn) Give() {
	t.taken.Store(false)
	t.wakeWaiters()
}

// wakeWaiters has those who wait look again.
func (t *Turn) wakeWaiters() {
	if changed := t.changed.Swap(nil); changed != nil {
		close(*changed)
	}
}

// Running are the scripts that run on a node, in all its groups: what SCRIPT KILL
// ends and what others get BUSY because of. The zero value is ready. Safe
// for concurrent use, and by those who can't have the lock of a group: a script
// holds it while it runs.
type Running struct {
	n     atomic.Int32 // of them; more than slots has room for can be
	slots [64]atomic.Pointer[Script]
	Large Turn // of the one that may take much memory
}

// Script is a script or a function that runs.
type Script struct {
	Stop     atomic.Bool // ends it
	Shard    *Stats      // distinguishes the groups of the node
	Function bool
	Logged   bool     // it runs from the log: it is part of the state and can't be ended
	Name     string   // of the function
	Command  [][]byte // that called it
	Since    int64    // Unix ms
	Entered  bool     // there was room for it
}

// Begin enters a script; end removes it. False: there are too many already and
// the script can't be ended.
func (r *Running) Begin(s *Script) bool {
	for i := range r.slots {
		if r.slots[i].Load() == nil && r.slots[i].CompareAndSwap(nil, s) {
			r.n.Add(1)
			return true
		}
	}
	return false
}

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

// oldestOf is oldest among the scripts that match.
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

// Busy returns the error for commands that come at a time (Unix ms) when a script
// has been running for longer than limit ms, or "".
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

// Any reports whether a script runs.
func (r *Running) Any() bool { return r.n.Load() > 0 }

// Kill is SCRIPT KILL or FUNCTION KILL. It returns the error reply, or "".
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

// Abort ends a script that can be ended.
func (s *Script) Abort(r *Running) {
	s.Stop.Store(true)
	r.Large.wakeWaiters()
}

// EndAll ends the scripts of one group, nil: of all, that can be ended: it has lost
// its leadership, or closes.
func (r *Running) EndAll(shard *Stats) {
	for i := range r.slots {
		if s := r.slots[i].Load(); s != nil && (shard == nil || s.Shard == shard) {
			s.Abort(r)
		}
	}
}
