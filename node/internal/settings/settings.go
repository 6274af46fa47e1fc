package settings

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// Settings has directives and users that hold on all nodes.
type Settings struct {
	n       core.MapWriter
	startup settingsStartup
	memory  settingsMemory

	settings atomic.Pointer[appliedSettings] // nil before FollowSettings
	users    atomic.Uint64                   // revision of the users that OnUsers got last
}

// The methods of other parts that Settings calls.
type (
	settingsStartup interface{ AwaitFiles() error }
	settingsMemory  interface {
		LimitGroups()
		UpdateLimitScope(settings uint64)
	}
)

// NewSettings returns the Settings of a node.
func NewSettings(n core.MapWriter, startup settingsStartup,
	memory settingsMemory) Settings {
	return Settings{n: n, startup: startup, memory: memory}
}

// RegisterServices registers this part's handlers on the peer port.
func (st *Settings) RegisterServices() {
	st.n.Mux.HandleInline(core.SvcUsers, func(_ string, _, dst []byte) []byte {
		return binary.BigEndian.AppendUint64(dst, st.users.Load())
	})
}

// Directives that hold on all nodes are in the slot map, at a revision. A change of them is an entry of the control group, which says the
// revision that it makes: so the same entry can be proposed again until somebody knows what became of it, and of two
// changes at the same time one comes second and is made anew from the values of the first.
//
// One goroutine puts the newest revision in force, as that may wait for the disk or for other groups. Whoever changes
// settings waits for the nodes that answer. One that doesn't gets them before it serves again: a new leader first asks for the
// newest revision (catchUp), unless it has heard from the control group's leader all the time.

// settingsTimeout is how long is waited for a node that answers and doesn't follow, and by a new leader for the newest
// settings.
const settingsTimeout = time.Second

// A node retries the settings that it could not apply. The pause doubles from firstSettingsRetry
// up to lastSettingsRetry.
const (
	firstSettingsRetry = time.Second
	lastSettingsRetry  = 30 * time.Second
)

var (
	// ErrSettingsNotMade says for certain that a change of settings was not made, because the control group can't be reached.
	ErrSettingsNotMade = errors.New("the control group has no leader that answers")
	// ErrSettingsUncertain says that nobody knows yet whether it was.
	ErrSettingsUncertain = errors.New("the control group did not respond in time")
)

// appliedSettings is what a node knows of the directives that hold on all nodes.
type appliedSettings struct {
	apply func(*slots.Settings) map[string]string
	wake  chan struct{}
	began time.Time

	mu       sync.Mutex
	revision uint64            // in force
	refused  map[string]string // why values of it aren't, by name
	inForce  chan struct{}     // closed with the next revision
}

// settingsAnswer says what a node has in force.
type settingsAnswer struct {
	Revision uint64            `json:"revision"`
	Refused  map[string]string `json:"refused,omitempty"`
}

// SharesSettings reports whether there are directives that hold on all nodes.
func (st *Settings) SharesSettings() bool {
	return st.n.Clustered() && rules.OrFirst(st.n.Map().Level).Has(rules.ClusterSettings)
}

// levelTimeout is how long after a start is waited for the feature level: a new cluster begins with the first
// one, and is at the newest when all nodes have reported.
const levelTimeout = 3 * time.Second

// AwaitSharing is SharesSettings for who changes settings, perhaps as soon as the cluster is there.
func (st *Settings) AwaitSharing(ctx context.Context) bool {
	f := st.settings.Load()
	if st.SharesSettings() || f == nil || !st.n.HighestLevel().Has(rules.ClusterSettings) {
		return st.SharesSettings()
	}
	ctx, cancel := context.WithDeadline(ctx, f.began.Add(levelTimeout))
	defer cancel()
	return core.Poll(ctx, st.SharesSettings)
}

// FollowSettings has apply put the cluster's settings in force from now on, one revision after the other and not necessarily
// each; it returns why single ones can't be, by name. check says whether this node can take values. It is called once,
// before clients are served. While apply refuses a value, it is called again with the same revision.
func (st *Settings) FollowSettings(known uint64, apply func(*slots.Settings) map[string]string, check func(map[string][]byte) error) {
	st.n.WhenClustered(func() { st.beginSettings(known, apply, check) })
}

func (st *Settings) beginSettings(known uint64, apply func(*slots.Settings) map[string]string, check func(map[string][]byte) error) {
	f := &appliedSettings{apply: apply, wake: make(chan struct{}, 1), began: time.Now(), revision: known, inForce: make(chan struct{})}
	st.n.Mux.Handle(core.SvcSettings, func(ctx context.Context, _ string, req []byte) ([]byte, error) {
		var revision uint64
		if err := json.Unmarshal(req, &revision); err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, settingsTimeout/2) // who asks waits longer
		defer cancel()
		return json.Marshal(f.await(ctx, revision))
	})
	st.n.Mux.Handle(core.SvcCheckSettings, func(_ context.Context, _ string, req []byte) ([]byte, error) {
		var values map[string][]byte
		if err := json.Unmarshal(req, &values); err != nil {
			return nil, err
		}
		return nil, check(values)
	})
	st.settings.Store(f)
	// Owned by Node. Stops when n.stop closes; Close waits.
	st.n.Spawn(func() { st.followSettings(f) })
}

func (st *Settings) followSettings(f *appliedSettings) {
	if st.startup.AwaitFiles() == core.ErrStopping { // appendfsync is about the log
		return
	}
	var again <-chan time.Time // nil: nothing is refused
	backoff, due := retry.Backoff{Min: firstSettingsRetry, Max: lastSettingsRetry}, false
	for {
		if s, have := st.n.Map().Settings, f.answer().Revision; s != nil && (s.Revision > have || due && s.Revision == have) {
			if s.Revision > have {
				backoff.Reset()
			}
			if !st.n.Map().LimitsNodes() {
				st.memory.LimitGroups()
			}
			refused := f.apply(s)
			st.memory.UpdateLimitScope(s.Revision)
			st.putLimitsInForce()
			f.put(settingsAnswer{s.Revision, refused})
			if again, due = nil, false; len(refused) > 0 {
				again = time.After(backoff.Next())
			}
			continue
		}
		next, changed := st.n.Pace.Next(core.ReconcileInterval, core.QuietInterval)
		select {
		case <-st.n.Stop:
			return
		case <-f.wake:
		case <-again:
			due = true
		case <-changed:
			st.putLimitsInForce() // likewise
		case <-next:
			// Who became leader while the settings changed may have begun with the thresholds before.
			st.putLimitsInForce()
		}
	}
}

// WakeSettings has the settings of a new map put in force.
func (st *Settings) WakeSettings() {
	if f := st.settings.Load(); f != nil {
		select {
		case f.wake <- struct{}{}:
		default:
		}
	}
}

func (f *appliedSettings) answer() settingsAnswer {
	f.mu.Lock()
	defer f.mu.Unlock()
	return settingsAnswer{f.revision, f.refused}
}

func (f *appliedSettings) put(a settingsAnswer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.revision, f.refused = a.Revision, a.Refused
	close(f.inForce)
	f.inForce = make(chan struct{})
}

// await returns what is in force when a revision is, or when ctx ends.
func (f *appliedSettings) await(ctx context.Context, revision uint64) settingsAnswer {
	for {
		f.mu.Lock()
		a, next := settingsAnswer{f.revision, f.refused}, f.inForce
		f.mu.Unlock()
		if a.Revision >= revision {
			return a
		}
		select {
		case <-ctx.Done():
			return a
		case <-next:
		}
	}
}

// SettingsRevision returns the revision of the cluster's settings that this node has in force; 0: none.
func (st *Settings) SettingsRevision() uint64 {
	if f := st.settings.Load(); f != nil {
		return f.answer().Revision
	}
	return 0
}

// NewestSettings waits until this node has the settings in force that the cluster had agreed on when it was called,
// or for as long as settingsPatience. It reports whether it knows that it has.
func (st *Settings) NewestSettings(ctx context.Context) bool {
	f := st.settings.Load()
	if f == nil || st.n.Control() == nil {
		return true // it belongs to no cluster yet
	}
	ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	return core.Poll(ctx, func() bool {
		version, ok := st.n.NewestVersion(ctx)
		if !ok {
			return st.inTouch()
		}
		if !core.Poll(ctx, func() bool { return st.n.Map().Version >= version }) {
			return false
		}
		s := st.n.Map().Settings
		return s == nil || f.await(ctx, s.Revision).Revision >= s.Revision
	})
}

// inTouch reports whether this node has heard from a leader of the control group until now, or until that
// one failed: whoever changed settings has waited for this node. So a failover takes no longer for their sake.
func (st *Settings) inTouch() bool {
	c := st.n.Control()
	return c != nil && time.Since(c.Raft().LastContact) < max(settingsTimeout, 4*st.n.Options.Timeout)
}

// LimitOps returns what makes a group's thresholds those of the configuration.
func (st *Settings) LimitOps(m *fsm.Machine) (ops []fsm.Op) {
	if st.n.Options.Limits == nil {
		return nil
	}
	for name, value := range st.n.Options.Limits() {
		if p := m.Transfer.LimitNamed(name); p != nil && *p != value {
			ops = append(ops, fsm.Limit(name, value))
		}
	}
	slices.SortFunc(ops, func(a, b fsm.Op) int { return strings.Compare(string(a.Args[1]), string(b.Args[1])) })
	return ops
}

// putLimitsInForce has the groups that this node leads take the thresholds of the configuration.
func (st *Settings) putLimitsInForce() {
	if !st.SharesSettings() {
		return // CONFIG SET does it
	}
	for id, g := range st.n.Groups() {
		if g.Serving() == 0 {
			continue
		}
		var ops []fsm.Op
		g.View(func(m *fsm.Machine) { ops = st.LimitOps(m) })
		if len(ops) == 0 {
			continue
		}
		if err := g.Propose(&fsm.Unit{Ops: ops}); err != nil {
			st.n.Log.Debug("encoding thresholds are not in effect yet", "group", id, "error", err)
		}
	}
}

// ResetRevisions forgets the applied revisions, for a node that moves to another cluster.
func (st *Settings) ResetRevisions() {
	st.users.Store(0)
	if f := st.settings.Load(); f != nil {
		f.put(settingsAnswer{})
	}
}
