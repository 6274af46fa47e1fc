package regions

import (
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// This file decides in which region a client's batch of commands runs. Normally, one primary region
// (Home) executes all writes. The secondary regions forward their clients' writes to it, and answer
// reads from their own replicated data. If several regions write (Merges), the region depends on
// each operation's keys (route.go).
//
// If the operations of a batch need different treatment, only the first ones run (RunFirst).
// The session submits the others again.

// Error replies for commands that cannot run.
const (
	errRemoved            = "READONLY This region was removed and does not accept writes: see REGIONS"
	errPrimaryUnreachable = "TRYAGAIN The primary region is unreachable, nothing was executed"
	errPrimaryNotReady    = "TRYAGAIN The new primary region is not active yet, nothing was executed"
	errSwap               = "ERR SWAPDB is not allowed in a database with regions"
)

// clientWaitTimeout limits a command's wait for the startup check (startup.go), for the replication
// positions of its writes (written.go), and for CHANGES HEAD.
const clientWaitTimeout = 5 * time.Second

// sessions is the transport.Group through which clients use a database with regions. It runs each
// command on the local shards, or forwards it to the primary region of its keys.
type sessions struct {
	opt        Options
	membership *membershipStore
	forwarder  *forwarder
	startup    startupCheck
}

// Sessions returns the Group that sessions must use instead of the server's shards. It returns nil
// if the database has no regions, is not about to join any, and has no startup check pending. It is
// called for each command.
func (r *Regions) Sessions() transport.Group {
	if s := r.membership.now(); s.hasRegions() || s == nil && r.opt.Config.Current().Region.Of != "" || r.Asleep() {
		return r.sessions
	}
	return nil
}

// SharesWrites reports whether another region writes some keys, or all.
func (r *Regions) SharesWrites() bool {
	s := r.membership.now()
	return s.hasRegions() && (!s.IsHome() || s.All || slices.ContainsFunc(s.Homes, func(h roster.KeyHome) bool { return h.Region != s.ID }))
}

// writesHere reports whether this region executes writes. It also returns false after the server
// was recovered from a minority of its nodes, which may have lost writes, until the membership
// reflects that recovery.
func (ss *sessions) writesHere(s *state) bool {
	if !s.hasRegions() {
		return true
	}
	return s.Takes() && !s.missesRecovery(ss.opt.Server)
}

// loads reports whether the initial data has yet to arrive from another region.
func (ss *sessions) loads(s *state) bool {
	return s == nil && ss.opt.Config.Current().Region.Of != "" || s != nil && s.Joining
}

// Loading reports whether clients get LOADING, because the data has yet to come from another region.
func (r *Regions) Loading() bool { return r.sessions.loads(r.membership.now()) }

// ForwardsWrites reports whether some writes of this node's clients run in another region.
func (r *Regions) ForwardsWrites() bool {
	s := r.membership.now()
	return s.hasRegions() && (s.Merges || !r.sessions.writesHere(s))
}

// Do implements transport.Group. While the primary region is changing, there may be no region that
// is ready to execute a batch. Do then retries with the current membership, for as long as the
// batch's budget allows.
func (ss *sessions) Do(u *fsm.Unit) error {
	waiter, retrying := u.Waiter, false
	loop := dispatch.Loop{Budget: u.Budget, Pause: backoff(2*time.Millisecond, 50*time.Millisecond),
		Stop: ss.forwarder.ctx.Done(), Abandoned: u.Abandoned}
	err := loop.Run(func() dispatch.Verdict {
		if retrying {
			if waiter != nil {
				u.Waiter = waiter.Again()
			}
			_, _ = ss.membership.fresh() // After an error, the attempt uses the known membership.
		}
		err := ss.attempt(u)
		if retrying = errors.Is(err, notRun(errPrimaryNotReady)); retrying {
			return dispatch.Failed(err)
		}
		return dispatch.Final(err)
	})
	if why, refused := errors.AsType[notRun](err); refused {
		refuse(u, string(why))
		return nil
	}
	return err
}

// attempt runs a batch, or its first operations, in the region that is responsible for them.
func (ss *sessions) attempt(u *fsm.Unit) error {
	mark := u.Mark()
	// The membership that chose the region may be outdated. If the shards have refused the writes
	// for that reason, checkRegion discards the replies, so that Do can retry.
	checkRegion := func(err error) error {
		if err == nil && misdirected(u) {
			u.Rewind(mark)
			return notRun(errPrimaryNotReady)
		}
		return err
	}
	s, local := ss.membership.now(), ss.opt.Server.Groups()
	switch {
	case local == nil:
		return store.ErrLoading
	case u.Ops[0].Internal():
		return local.Do(u)
	case ss.starting():
		if err := ss.awaitStartupCheck(); err != nil {
			return err
		}
		return ss.attempt(u)
	case ss.loads(s):
		return store.ErrLoading
	case !s.hasRegions():
		return local.Do(u)
	case u.Ops[0].Cmd == swapdb, s.Merges && slices.ContainsFunc(u.Ops, hasSwap):
		// With a single writing region, SWAPDB is refused only at the start of a batch. Releases
		// have run it correctly later in a pipeline or in a transaction, and programs may rely on
		// that. If several regions write (Merges), it can never succeed.
		if n := slices.IndexFunc(u.Ops, hasSwap); n > 0 {
			return u.RunFirst(n, ss.Do)
		}
		u.Reply.Error(errSwap)
		u.EndAt(1)
		return nil
	case ss.lacksLeases(s, u):
		// Some region's release is too old for leases, and could not expire this one if it became
		// the primary region.
		if n := slices.IndexFunc(u.Ops, acquiresLease); n > 0 {
			return u.RunFirst(n, ss.Do)
		}
		u.Reply.Error(errLeaseLevel)
		u.EndAt(1)
		return nil
	case ss.opensPrimary(s, u):
		// An unauthenticated client must not write through this region if the primary region
		// requires authentication.
		if n := slices.IndexFunc(u.Ops, writesData); n > 0 {
			return u.RunFirst(n, ss.Do)
		}
		u.Reply.Error(errAnonymous)
		u.EndAt(1)
		return nil
	case s.Merges && !u.ReadOnly:
		r, n := ss.routeOfUnit(s, u)
		if n < len(u.Ops) {
			return u.RunFirst(n, ss.Do)
		}
		return checkRegion(ss.run(s, local, u, r))
	case s.Merges && ss.writesHere(s) && !ss.forwarder.watches(u):
		// A read-only batch runs here, unless its WATCH is held in another region. It must not miss
		// a forwarded write that was acknowledged but has not been replicated back yet.
		return checkRegion(ss.afterOwnWrites(s, u, local.Do))
	case ss.writesHere(s) && !ss.forwarder.watches(u):
		return checkRegion(local.Do(u))
	case !needsPrimary(u):
		return ss.readLocally(s, u)
	default:
		if n := slices.IndexFunc(u.Ops, opNeedsPrimary); n > 0 && (s.Out || !s.Ready || ss.forwarder.primaryUnreachable(s)) {
			return u.RunFirst(n, ss.Do) // the reads before the first write can still be answered
		}
		return checkRegion(ss.forwarder.do(s, s.Home, u))
	}
}

// notRun is the error reply for a batch of which nothing was executed.
type notRun string

func (n notRun) Error() string { return string(n) }

var (
	swapdb = fsm.CommandOf("SWAPDB")
	// Functions are replicated, but the script cache is not, so these reads need the primary
	// region.
	scriptCacheReads = []*fsm.Command{fsm.CommandOf("EVALSHA_RO"), fsm.CommandOf("SCRIPT EXISTS")}
)

func hasSwap(op fsm.Op) bool { return op.Cmd == swapdb || slices.ContainsFunc(op.Tx, hasSwap) }

// needsPrimary reports whether a batch cannot run in a secondary region.
func needsPrimary(u *fsm.Unit) bool {
	return !u.ReadOnly && slices.ContainsFunc(u.Ops, opNeedsPrimary)
}

func opNeedsPrimary(op fsm.Op) bool {
	return op.Writes() || op.Watch != nil || slices.Contains(scriptCacheReads, op.Cmd) || slices.ContainsFunc(op.Tx, opNeedsPrimary)
}

// readHere runs a batch locally in read-only mode. In a secondary region, a read must not store
// anything as a side effect.
func readHere(local transport.Group, u *fsm.Unit) error {
	before := u.ReadOnly
	u.ReadOnly = true
	defer func() { u.ReadOnly = before }()
	defer useReadOnlyForms(u.Ops)()
	return local.Do(u)
}

// misdirected reports whether the shards have refused all writes of a batch, because this is not their
// primary region.
func misdirected(u *fsm.Unit) (all bool) {
	for i := range u.Attempted() {
		if op := &u.Ops[i]; op.Writes() {
			if all = op.Result.Status == fsm.WrongRegion; !all {
				return false
			}
		}
	}
	return all
}

// refuse replies with an error to the first operation of a batch, and to the following ones up to
// the next read that can run locally.
func refuse(u *fsm.Unit, why string) {
	n := 1
	for n < len(u.Ops) && (u.Ops[n].Cmd == nil || u.Ops[n].Cmd.Write != nil || slices.Contains(scriptCacheReads, u.Ops[n].Cmd)) {
		n++
	}
	u.Fail(u.Ops[:n], why)
	u.EndAt(n)
}

// groups returns the local shards, or a stub if they have become unavailable since the session last
// checked.
func (ss *sessions) groups() transport.Group {
	if local := ss.opt.Server.Groups(); local != nil {
		return local
	}
	return loadingShards{}
}

// DoStale implements transport.Group. It refuses a read that could miss a pending write: one that
// another region has executed for this region's clients, but that may not have arrived here yet.
func (ss *sessions) DoStale(u *fsm.Unit) error {
	if s := ss.membership.now(); ss.loads(s) {
		return store.ErrLoading
	} else if ss.missesPendingWrite(s, u) {
		return store.ErrNoQuorum
	}
	return ss.groups().DoStale(u)
}

// Watch implements transport.Group. If the keys cannot be watched in their primary region, WATCH
// succeeds and the transaction is aborted later.
func (ss *sessions) Watch(w *fsm.Watch, db int, keys [][]byte) error {
	s := ss.membership.now()
	here := ss.writesHere(s)
	if s.hasRegions() && s.Merges {
		at, _ := watchesAt(s, keys)
		here = at == s.ID
	}
	if here && !ss.forwarder.has(w) {
		return watchHere(ss.groups(), w, db, keys)
	}
	ss.forwarder.watch(s, w, db, keys)
	return nil
}

// Unwatch implements transport.Group.
func (ss *sessions) Unwatch(w *fsm.Watch) {
	ss.forwarder.unwatch(w)
	ss.groups().Unwatch(w)
}

// Acked implements transport.Group.
func (ss *sessions) Acked(index uint64) int { return ss.groups().Acked(index) }

// OutlivesLeader implements transport.Group.
func (ss *sessions) OutlivesLeader() bool { return true }

// WriteRefusal implements transport.Group.
func (ss *sessions) WriteRefusal() fsm.WriteRefusal { return ss.groups().WriteRefusal() }

// OutOfMemory implements transport.Group. A secondary region leaves this check to the primary
// region.
func (ss *sessions) OutOfMemory() bool {
	return ss.writesHere(ss.membership.now()) && ss.groups().OutOfMemory()
}

// Short implements transport.Group.
func (ss *sessions) Short() bool { return ss.writesHere(ss.membership.now()) && ss.groups().Short() }

// MakeRoom implements transport.Group.
func (ss *sessions) MakeRoom() { ss.groups().MakeRoom() }

// ScriptAccess implements transport.Group.
func (ss *sessions) ScriptAccess(cmd *fsm.Command, args [][]byte) (command.Access, bool) {
	return ss.groups().ScriptAccess(cmd, args)
}

// WorthTrying implements transport.Group.
func (ss *sessions) WorthTrying(cmd *fsm.Command, args [][]byte) bool {
	return ss.writesHere(ss.membership.now()) && ss.groups().WorthTrying(cmd, args)
}

// loadingShards stands in for the shards while the node is loading.
type loadingShards struct{}

func (loadingShards) Do(*fsm.Unit) error                      { return store.ErrLoading }
func (loadingShards) DoStale(*fsm.Unit) error                 { return store.ErrLoading }
func (loadingShards) Watch(*fsm.Watch, int, [][]byte) error   { return store.ErrLoading }
func (loadingShards) Unwatch(*fsm.Watch)                      {}
func (loadingShards) Acked(uint64) int                        { return 0 }
func (loadingShards) OutlivesLeader() bool                    { return false }
func (loadingShards) WriteRefusal() fsm.WriteRefusal          { return fsm.NoRefusal }
func (loadingShards) OutOfMemory() bool                       { return false }
func (loadingShards) Short() bool                             { return false }
func (loadingShards) MakeRoom()                               {}
func (loadingShards) WorthTrying(*fsm.Command, [][]byte) bool { return false }
func (loadingShards) ScriptAccess(c *fsm.Command, _ [][]byte) (command.Access, bool) {
	return c.Access(), false
}
