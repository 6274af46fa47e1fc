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

// SetUsers has the control group take the next revision of the cluster's users,
// and waits for the nodes that can be reached to have it in force.
// slots.ErrUsersChanged, perhaps from another node and then only its text, says that
// there is one already. After other errors the outcome is unknown.
func (st *Settings) SetUsers(ctx context.Context, u slots.Users) error {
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

// awaitUsers waits until this node and the others have the revision in force: who
// has changed a password may use it next.
func (st *Settings) awaitUsers(ctx context.Context, revision uint64) {
	ctx, cancel := context.WithTimeout(ctx, usersTimeout)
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

// confirmedWithin is how long a node that starts looks for somebody who knows the newest users. With a majority it takes milliseconds.
const confirmedWithin = 3 * time.Second

// OfCluster reports whether the users are those of a cluster. Else they are those of this node's own configuration.
func (st *Settings) OfCluster() bool { return st.n.CurrentCluster() != "" }

// AwaitUsers waits until this node has the users in force that its cluster had agreed on when it was called. False: nobody has said so in time which these
// are, as there may be no majority.
func (st *Settings) AwaitUsers(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, confirmedWithin)
	defer cancel()
	return core.Poll(ctx, func() bool {
		if st.n.Refusal() != "" {
			return true // it serves nobody
		}
		version, ok := st.n.NewestVersion(ctx)
		return ok && core.Poll(ctx, func() bool {
			m := st.n.Map()
			return m.Version >= version && st.users.Load() >= m.Users.Revision
		})
	})
}

// NotifyUsers passes on the users of a map, if anybody listens and they were ever changed.
func (st *Settings) NotifyUsers(m *slots.Map) {
	if m.Users.Revision == 0 || st.n.Options.OnUsers == nil && !st.n.Options.Witness { // a witness lets no user in
		return
	}
	if st.n.Options.OnUsers != nil {
		st.n.Options.OnUsers(m.Users)
	}
	st.users.Store(m.Users.Revision)
}
