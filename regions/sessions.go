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

// What clients hear where their commands can't run.
const (
	errGivenUp   = "READONLY This region was removed and does not accept writes: see REGIONS"
	errNoHome    = "TRYAGAIN The primary region is unreachable, nothing was executed"
	errNoHomeYet = "TRYAGAIN The new primary region is not active yet, nothing was executed"
	errSwap      = "ERR SWAPDB is not allowed in a database with regions"
)

// homeWithin limits the waits of wake.go and written.go.
const homeWithin = 5 * time.Second

// sessions are the groups of a database with regions as its sessions use them (transport.Group). They run writes at the home, and reads here.
type sessions struct {
	opt    Options
	ledger *ledger
	home   *through
	waking waking
}

// Sessions returns what sessions use in the place of the server's groups; nil: it has no regions, and isn't about to. It is called for each command.
func (r *Regions) Sessions() transport.Group {
	if s := r.ledger.now(); s.has() || s == nil && r.opt.Config.Current().Region.Of != "" || r.Asleep() {
		return r.sessions
	}
	return nil
}

// SharesWrites reports whether another region writes some keys, or all.
func (r *Regions) SharesWrites() bool {
	s := r.ledger.now()
	return s.has() && (!s.IsHome() || s.All || slices.ContainsFunc(s.Homes, func(h roster.KeyHome) bool { return h.Region != s.ID }))
}

// writesHere reports whether this region takes writes. A recovery may have lost some before the roster says so.
func (ss *sessions) writesHere(s *state) bool {
	if !s.has() {
		return true
	}
	recovered, known := ss.opt.Server.Recovered()
	return s.Takes() && (!known || recovered == s.Recovered)
}

// loads reports whether the data are yet to come from another region.
func (ss *sessions) loads(s *state) bool {
	return s == nil && ss.opt.Config.Current().Region.Of != "" || s != nil && s.Joining
}

// Loading reports whether clients get LOADING, because the data has yet to come from another region.
func (r *Regions) Loading() bool { return r.sessions.loads(r.ledger.now()) }

// ForwardsWrites reports whether some writes of this node's clients run in another region.
func (r *Regions) ForwardsWrites() bool {
	s := r.ledger.now()
	return s.has() && (s.Merges || !r.sessions.writesHere(s))
}

// Do implements transport.Group.
func (ss *sessions) Do(u *fsm.Unit) error {
	waiter, retrying := u.Waiter, false
	loop := dispatch.Loop{Budget: u.Budget, Pause: backoff(2*time.Millisecond, 50*time.Millisecond),
		Stop: ss.home.ctx.Done(), Abandoned: u.Abandoned}
	err := loop.Run(func() dispatch.Verdict {
		if retrying {
			if waiter != nil {
				u.Waiter = waiter.Again()
			}
			_, _ = ss.ledger.fresh() // After an error, the attempt uses the known membership.
		}
		err := ss.attempt(u)
		if retrying = errors.Is(err, notRun(errNoHomeYet)); retrying {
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
	checkRegion := func(err error) error {
		if err == nil && misdirected(u) {
			u.Rewind(mark)
			return notRun(errNoHomeYet)
		}
		return err
	}
	s, local := ss.ledger.now(), ss.opt.Server.Groups()
	switch {
	case local == nil:
		return store.ErrLoading
	case u.Ops[0].Internal():
		return local.Do(u)
	case ss.asleep():
		if err := ss.awaitWaking(); err != nil {
			return err
		}
		return ss.attempt(u)
	case ss.loads(s):
		return store.ErrLoading
	case !s.has():
		return local.Do(u)
	case u.Ops[0].Cmd == swapdb:
		u.Reply.Error(errSwap)
		u.Ran = min(1, len(u.Ops)-1)
		return nil
	case ss.lacksLeases(s, u):
		if n := slices.IndexFunc(u.Ops, acquiresLease); n > 0 {
			return u.RunFirst(n, ss.Do)
		}
		u.Reply.Error(errLeaseLevel)
		u.Ran = min(1, len(u.Ops)-1)
		return nil
	case ss.opensPrimary(s, u):
		if n := slices.IndexFunc(u.Ops, writesData); n > 0 {
			return u.RunFirst(n, ss.Do)
		}
		u.Reply.Error(errAnonymous)
		u.Ran = min(1, len(u.Ops)-1)
		return nil
	case s.Merges && !u.ReadOnly:
		r, n := ss.routeOfUnit(s, u)
		if n < len(u.Ops) {
			return u.RunFirst(n, ss.Do)
		}
		return checkRegion(ss.run(s, local, u, r))
	case s.Merges && ss.writesHere(s) && !ss.home.watches(u):
		return checkRegion(ss.afterOwnWrites(s, u, local.Do))
	case ss.writesHere(s) && !ss.home.watches(u):
		return checkRegion(local.Do(u))
	case !needsHome(u):
		return ss.readLocally(s, u)
	default:
		if n := slices.IndexFunc(u.Ops, stepNeedsHome); n > 0 && (s.Out || !s.Ready || ss.home.homeLost(s)) {
			return u.RunFirst(n, ss.Do) // the reads before the first write can still be answered
		}
		return checkRegion(ss.home.do(s, s.Home, u))
	}
}

// notRun is the reply to the steps of a unit of which nothing was executed.
type notRun string

func (n notRun) Error() string { return string(n) }

var (
	swapdb = fsm.CommandOf("SWAPDB")
	// What a copy has of scripts are its functions. The cache is the home's.
	scriptsAtHome = []*fsm.Command{fsm.CommandOf("EVALSHA_RO"), fsm.CommandOf("SCRIPT EXISTS")}
)

// needsHome reports whether a unit can't run at a copy.
func needsHome(u *fsm.Unit) bool {
	return !u.ReadOnly && slices.ContainsFunc(u.Ops, stepNeedsHome)
}

func stepNeedsHome(op fsm.Op) bool {
	return op.Writes() || op.Watch != nil || slices.Contains(scriptsAtHome, op.Cmd) || slices.ContainsFunc(op.Tx, stepNeedsHome)
}

// readHere reads at a copy, where not even a read may store something.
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

// refuse answers the steps of a unit up to its next one that needs no home.
func refuse(u *fsm.Unit, why string) {
	for i := range u.Ops {
		switch op := &u.Ops[i]; {
		case op.Raw != nil:
			u.Reply.Raw(op.Raw)
		case op.Cmd != nil && op.Cmd.Write == nil && !slices.Contains(scriptsAtHome, op.Cmd) && i > 0:
			u.Ran = i
			return
		default:
			u.Reply.Error(why)
		}
	}
}

// groups returns those of this region. Sessions have found them a moment ago.
func (ss *sessions) groups() transport.Group {
	if local := ss.opt.Server.Groups(); local != nil {
		return local
	}
	return nowhere{}
}

// DoStale implements transport.Group.
func (ss *sessions) DoStale(u *fsm.Unit) error {
	if s := ss.ledger.now(); ss.loads(s) {
		return store.ErrLoading
	} else if ss.missesPendingWrite(s, u) {
		return store.ErrNoQuorum
	}
	return ss.groups().DoStale(u)
}

// Watch implements transport.Group. Where that can't be done the transaction won't run.
func (ss *sessions) Watch(w *fsm.Watch, db int, keys [][]byte) error {
	s := ss.ledger.now()
	here := ss.writesHere(s)
	if s.has() && s.Merges {
		at, _ := watchesAt(s, keys)
		here = at == s.ID
	}
	if here && !ss.home.has(w) {
		return ss.groups().Watch(w, db, keys)
	}
	ss.home.watch(s, w, db, keys)
	return nil
}

// Unwatch implements transport.Group.
func (ss *sessions) Unwatch(w *fsm.Watch) {
	ss.home.unwatch(w)
	ss.groups().Unwatch(w)
}

// Acked implements transport.Group.
func (ss *sessions) Acked(index uint64) int { return ss.groups().Acked(index) }

// OutlivesLeader implements transport.Group.
func (ss *sessions) OutlivesLeader() bool { return true }

// WriteRefusal implements transport.Group.
func (ss *sessions) WriteRefusal() fsm.WriteRefusal { return ss.groups().WriteRefusal() }

// OutOfMemory implements transport.Group. Of a copy it is the home's memory that counts.
func (ss *sessions) OutOfMemory() bool {
	return ss.writesHere(ss.ledger.now()) && ss.groups().OutOfMemory()
}

// Short implements transport.Group.
func (ss *sessions) Short() bool { return ss.writesHere(ss.ledger.now()) && ss.groups().Short() }

// MakeRoom implements transport.Group.
func (ss *sessions) MakeRoom() { ss.groups().MakeRoom() }

// ScriptAccess implements transport.Group.
func (ss *sessions) ScriptAccess(cmd *fsm.Command, args [][]byte) (command.Access, bool) {
	return ss.groups().ScriptAccess(cmd, args)
}

// WorthTrying implements transport.Group.
func (ss *sessions) WorthTrying(cmd *fsm.Command, args [][]byte) bool {
	return ss.writesHere(ss.ledger.now()) && ss.groups().WorthTrying(cmd, args)
}

// nowhere are the groups of a node that loads.
type nowhere struct{}

func (nowhere) Do(*fsm.Unit) error                      { return store.ErrLoading }
func (nowhere) DoStale(*fsm.Unit) error                 { return store.ErrLoading }
func (nowhere) Watch(*fsm.Watch, int, [][]byte) error   { return store.ErrLoading }
func (nowhere) Unwatch(*fsm.Watch)                      {}
func (nowhere) Acked(uint64) int                        { return 0 }
func (nowhere) OutlivesLeader() bool                    { return false }
func (nowhere) WriteRefusal() fsm.WriteRefusal          { return fsm.NoRefusal }
func (nowhere) OutOfMemory() bool                       { return false }
func (nowhere) Short() bool                             { return false }
func (nowhere) MakeRoom()                               {}
func (nowhere) WorthTrying(*fsm.Command, [][]byte) bool { return false }
func (nowhere) ScriptAccess(c *fsm.Command, _ [][]byte) (command.Access, bool) {
	return c.Access(), false
}
