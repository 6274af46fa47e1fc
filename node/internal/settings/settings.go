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

// Settings replicates configuration directives and ACL users to all nodes.
type Settings struct {
	n       core.MapWriter
	startup settingsStartup
	memory  settingsMemory

	settings atomic.Pointer[appliedSettings] // Nil before FollowSettings.
	users    atomic.Uint64                   // The revision last passed to Options.OnUsers.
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

// RegisterServices registers this part's handlers on the peer port. A node that has changed the ACL
// users polls SvcUsers to wait until the others have applied the change.
func (st *Settings) RegisterServices() {
	st.n.Mux.HandleInline(core.SvcUsers, func(_ string, _, dst []byte) []byte {
		return binary.BigEndian.AppendUint64(dst, st.users.Load())
	})
}

// Cluster-wide directives are stored in the slot map with a revision. Each change is a control
// group entry that names the revision it creates. It can therefore be proposed repeatedly until its
// outcome is known. Of two concurrent changes, the second is rejected and redone on top of the
// first.
//
// One goroutine applies the newest revision, because that may block on the disk or on other groups.
// The node that makes a change waits for all responding nodes. An unresponsive node catches up
// before it serves again: a new leader first calls NewestSettings, which it may cut short only if
// it has been in constant contact with the control leader.

// settingsTimeout limits the wait for a responding node to apply a change, and a new leader's wait
// for the newest settings.
const settingsTimeout = time.Second

// A node retries the settings that it could not apply. The pause doubles from firstSettingsRetry up
// to lastSettingsRetry.
const (
	firstSettingsRetry = time.Second
	lastSettingsRetry  = 30 * time.Second
)

var (
	// ErrSettingsNotMade means that a change was definitely not made, because the control group is
	// unreachable.
	ErrSettingsNotMade = errors.New("the control group has no leader that answers")
	// ErrSettingsUncertain means that the outcome of a change is not known yet.
	ErrSettingsUncertain = errors.New("the control group did not respond in time")
)

// appliedSettings tracks the cluster-wide directives that this node has applied.
type appliedSettings struct {
	apply func(*slots.Settings) map[string]string
	wake  chan struct{}
	began time.Time

	mu       sync.Mutex
	revision uint64            // The applied revision.
	refused  map[string]string // Errors of the directives that could not be applied, by name.
	inForce  chan struct{}     // Closed when the next revision is applied.
}

// settingsAnswer reports which revision a node has applied.
type settingsAnswer struct {
	Revision uint64            `json:"revision"`
	Refused  map[string]string `json:"refused,omitempty"`
}

// SharesSettings reports whether directives are replicated to all nodes.
func (st *Settings) SharesSettings() bool {
	return st.n.Clustered() && rules.OrFirst(st.n.Map().Level).Has(rules.ClusterSettings)
}

// levelTimeout is how long after startup a change waits for the feature level. A new cluster starts
// at the first level and reaches the newest when all nodes have reported.
const levelTimeout = 3 * time.Second

// AwaitSharing is like SharesSettings, but gives a newly formed cluster time to raise its feature
// level.
func (st *Settings) AwaitSharing(ctx context.Context) bool {
	f := st.settings.Load()
	if st.SharesSettings() || f == nil || !st.n.HighestLevel().Has(rules.ClusterSettings) {
		return st.SharesSettings()
	}
	ctx, cancel := context.WithDeadline(ctx, f.began.Add(levelTimeout))
	defer cancel()
	return core.Poll(ctx, st.SharesSettings)
}

// FollowSettings starts applying the cluster's settings. It must be called once, before clients are
// served. known is the revision that the node has already loaded from its disk. apply receives
// revisions in order, possibly skipping some, and returns the errors of individual directives by
// name. While it refuses a value, it is called again with the same revision. check validates
// proposed values for this node.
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
		// Respond before the caller times out.
		ctx, cancel := context.WithTimeout(ctx, settingsTimeout/2)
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
	// The goroutine exits when the node stops.
	st.n.Spawn(func() { st.followSettings(f) })
}

// followSettings applies each new revision in the slot map, and retries refused values, until the
// node stops.
func (st *Settings) followSettings(f *appliedSettings) {
	if st.startup.AwaitFiles() == core.ErrStopping { // Applying appendfsync needs an open log.
		return
	}
	var again <-chan time.Time // Nil unless a value was refused.
	backoff, due := retry.Backoff{Min: firstSettingsRetry, Max: lastSettingsRetry}, false
	for {
		if s, have := st.n.Map().Settings, f.answer().Revision; s != nil && (s.Revision > have || due && s.Revision == have) {
			if s.Revision > have {
				backoff.Reset()
			}
			// If maxmemory applies to each shard, switch to that meaning before applying the value.
			// A value meant for one shard must never limit the whole node.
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
			st.putLimitsInForce()
		case <-next:
			// A shard that elected this node during a change may still have the old thresholds.
			st.putLimitsInForce()
		}
	}
}

// WakeSettings signals that a new slot map may contain new settings.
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

// await waits until a revision is applied or ctx ends, and returns the current state.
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

// SettingsRevision returns the revision that this node has applied, or 0.
func (st *Settings) SettingsRevision() uint64 {
	if f := st.settings.Load(); f != nil {
		return f.answer().Revision
	}
	return 0
}

// NewestSettings waits, for at most settingsTimeout, until this node has applied all settings
// committed before the call. It reports whether that is certain.
func (st *Settings) NewestSettings(ctx context.Context) bool {
	f := st.settings.Load()
	if f == nil || st.n.Control() == nil {
		return true // It belongs to no cluster yet.
	}
	ctx, cancel := context.WithTimeout(ctx, st.n.Allowing(settingsTimeout))
	defer cancel()
	return core.Poll(ctx, func() bool {
		limit := settingsTimeout
		if st.inTouch() { // The control leader may be the hung node that caused a failover.
			limit /= 10
		}
		asking, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		version, ok := st.n.NewestVersion(asking)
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

// inTouch reports whether this node had contact with the control leader until recently. If so,
// every change has waited for this node, and a failover need not wait for a confirmation.
func (st *Settings) inTouch() bool {
	c := st.n.Control()
	return c != nil && time.Since(c.Raft().LastContact) < max(settingsTimeout, 4*st.n.Options.Timeout)
}

// LimitOps returns the operations that set a shard's encoding thresholds to the configured values.
// These are the sizes up to which values use a compact encoding, such as hash-max-listpack-entries.
// They are part of the shard's replicated state, so its leader changes them through the log.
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

// putLimitsInForce applies the configured encoding thresholds to the shards that this node leads.
func (st *Settings) putLimitsInForce() {
	if !st.SharesSettings() {
		return // CONFIG SET applies them directly.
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
