package settings

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots"
)

// SetUsers commits the next revision of the cluster's users, and waits until reachable nodes have
// applied it. slots.ErrUsersChanged means that the revision already
// exists. After other errors, the outcome is unknown.
func (st *Settings) SetUsers(ctx context.Context, u slots.Users) error {
	if st.OfCluster() && !st.n.AwaitFormed(ctx) {
		return core.ErrNoCluster
	}
	level := st.n.Level()
	for _, one := range u.All {
		if !level.Has(rules.DatabaseRules) && security.LimitsDatabases(string(one.Rules)) {
			return &rules.NeededError{What: "a user who may not use all databases", Level: rules.DatabaseRules, Now: level}
		}
	}
	if err := st.n.Propose(ctx, slots.Change{Users: &u}); err != nil {
		return err
	}
	st.awaitUsers(ctx, u.Revision)
	return nil
}

// usersTimeout limits the wait for reachable nodes to apply a change of the users.
const usersTimeout = time.Second

// awaitUsers waits until all nodes have applied a revision, because a client may use a new password
// immediately.
func (st *Settings) awaitUsers(ctx context.Context, revision uint64) {
	ctx, cancel := context.WithTimeout(ctx, st.n.Allowing(usersTimeout))
	defer cancel()
	var others sync.WaitGroup
	for _, other := range st.n.Map().Nodes {
		if other.ID == st.n.ID() || other.Failed {
			continue
		}
		others.Go(func() {
			core.Poll(ctx, func() bool {
				b, err := st.n.Mux.Call(ctx, other.ID, other.PeerAddr(), core.SvcUsers, nil)
				return err != nil || len(b) != 8 || binary.BigEndian.Uint64(b) >= revision
			})
		})
	}
	core.Poll(ctx, func() bool { return st.users.Load() >= revision })
	others.Wait()
}

// confirmedWithin is how long a starting node waits for confirmation of the newest users. With a
// majority, that takes milliseconds.
const confirmedWithin = 3 * time.Second

// OfCluster reports whether the users come from the cluster instead of the local configuration.
func (st *Settings) OfCluster() bool { return st.n.CurrentCluster() != "" }

// AwaitUsers waits until this node has applied all users committed before the call. It returns
// false on timeout, for example without a majority.
func (st *Settings) AwaitUsers(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, confirmedWithin)
	defer cancel()
	return core.Poll(ctx, func() bool {
		if st.n.Refusal() != "" {
			return true // The node serves no clients.
		}
		version, ok := st.n.NewestVersion(ctx)
		return ok && core.Poll(ctx, func() bool {
			m := st.n.Map()
			return m.Version >= version && st.users.Load() >= m.Users.Revision
		})
	})
}

// NotifyUsers passes the users of a slot map to Options.OnUsers, if they were ever changed.
func (st *Settings) NotifyUsers(m *slots.Map) {
	// A witness has no users but still acknowledges the revision.
	if m.Users.Revision == 0 || st.n.Options.OnUsers == nil && !st.n.Options.Witness {
		return
	}
	if st.n.Options.OnUsers != nil {
		st.n.Options.OnUsers(m.Users)
	}
	st.users.Store(m.Users.Revision)
}
