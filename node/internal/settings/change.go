package settings

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// This file makes a CONFIG SET take effect on all nodes. The nodes first validate the values. The
// change is then committed as the next revision of the settings in the control group, the Raft
// group that spans all nodes. A proposal is retried if there is no leader or its response is lost.
// That is safe because each revision can be created only once.

// CheckSettings asks the other nodes to validate values. It ignores nodes that do not respond.
func (st *Settings) CheckSettings(ctx context.Context, values map[string][]byte) error {
	ctx, cancel := context.WithTimeout(ctx, st.n.Allowing(settingsTimeout))
	defer cancel()
	return st.askOthers(ctx, func(ctx context.Context, other *slots.Node) error {
		err := st.n.Call(ctx, other.ID, other.PeerAddr(), core.SvcCheckSettings, values, nil)
		// Refused means that the request did not reach its handler, so the values were not judged.
		if remote := (*peer.RemoteError)(nil); errors.As(err, &remote) && !remote.Refused {
			return fmt.Errorf("node %s: %w", other.Addr(), err)
		}
		return nil
	})
}

// SetSettings commits a change and waits until all reachable nodes have applied it.
// slots.ErrSettingsChanged and slots.ErrUsersChanged mean that a concurrent change won. A
// *SettingsRefusedError means that the change is committed but a node cannot apply it. After
// ErrSettingsNotMade, nothing has changed.
func (st *Settings) SetSettings(ctx context.Context, s slots.Settings) error {
	f := st.settings.Load()
	if f == nil {
		return ErrSettingsNotMade
	}
	name := datadir.NewID()
	s.Changes = []string{name}
	if err := st.propose(ctx, &s, name); err != nil {
		return err
	}
	applying, cancel := applyContext(ctx, &s)
	defer cancel()
	refusal := func(at string, a settingsAnswer) error {
		if a.Revision != s.Revision { // The errors belong to a later revision.
			return nil
		}
		for directive, why := range a.Refused {
			_, named := s.Values[directive]
			_, secret := s.Secrets[directive]
			if named || secret {
				return &SettingsRefusedError{at, directive, why}
			}
		}
		return nil
	}
	err := st.askOthers(ctx, func(ctx context.Context, other *slots.Node) error {
		a, reached := st.awaitOther(ctx, applying, other, s.Revision)
		switch {
		case !reached:
			return nil // The node catches up before it serves again.
		case a.Revision < s.Revision:
			return ErrSettingsUncertain
		}
		return refusal(other.Addr(), a)
	})
	self := st.n.Self()
	if a := f.await(applying, s.Revision); a.Revision < s.Revision {
		err = ErrSettingsUncertain
	} else if own := refusal(self.Addr(), a); own != nil {
		err = own
	}
	if s.Users != nil {
		st.awaitUsers(applying, s.Users.Revision)
	}
	return err
}

// deriveLimit is how long nodes may take to apply a committed change that contains secrets. Each
// node derives keys from a new masterauth, which is deliberately slow and takes several seconds on
// an overloaded machine.
const deriveLimit = 30 * time.Second

// applyContext returns the context in which to wait for nodes to apply the committed change s. If s
// contains secrets, the context outlasts the deadline of ctx, but not its cancellation.
func applyContext(ctx context.Context, s *slots.Settings) (context.Context, context.CancelFunc) {
	if len(s.Secrets) == 0 {
		return context.WithCancel(ctx)
	}
	longer, cancel := context.WithTimeout(context.WithoutCancel(ctx), deriveLimit)
	stop := context.AfterFunc(ctx, func() {
		if errors.Is(ctx.Err(), context.Canceled) {
			cancel()
		}
	})
	return longer, func() { stop(); cancel() }
}

// awaitOther waits until another node has applied a revision, and returns the node's last answer.
// It waits for a node that answers until applying ends. It waits for a silent node until ctx ends
// or the control group's leader marks the node as failed.
func (st *Settings) awaitOther(ctx, applying context.Context, other *slots.Node, revision uint64) (a settingsAnswer, reached bool) {
	for {
		once, cancel := context.WithTimeout(applying, st.n.Allowing(settingsTimeout))
		err := st.n.Call(once, other.ID, other.PeerAddr(), core.SvcSettings, revision, &a)
		cancel()
		if now := st.n.Map().Nodes[other.ID]; err != nil && (errors.Is(err, peer.ErrNotDelivered) || now == nil || now.Failed) {
			return a, false
		}
		if err == nil && a.Revision >= revision || err != nil && ctx.Err() != nil || applying.Err() != nil {
			return a, err == nil
		}
	}
}

// SettingsRefusedError means that a node cannot apply a committed value.
type SettingsRefusedError struct{ Node, Directive, Reason string }

// Error implements error.
func (e *SettingsRefusedError) Error() string { return "node " + e.Node + ": " + e.Reason }

// propose retries a change until its outcome is known or ctx ends. name is the change's random ID.
// The slot map lists the IDs of recent changes, which reveals an attempt whose response was lost.
func (st *Settings) propose(ctx context.Context, s *slots.Settings, name string) error {
	sent := false // Whether an attempt may have reached a log.
	for {
		c, reachable := st.n.Control(), false
		if c != nil {
			leader, _ := c.Leader()
			reachable = c.Leading() || leader != "" && leader != st.n.ID()
		}
		if reachable {
			err := st.n.Propose(ctx, slots.Change{Settings: s})
			if err == nil {
				return nil
			}
			// The client is a manager that a newer one has superseded (slots/operator_term.go).
			// That reply states that nothing was changed, which is certain only if no earlier
			// attempt may have reached a log.
			if stale := slots.StaleTerm(err); stale != nil && !sent {
				return stale
			}
			for _, known := range []error{slots.ErrSettingsChanged, slots.ErrUsersChanged} {
				if !errors.Is(err, known) {
					continue
				}
				// The conflict may be with an earlier attempt of this change whose response was
				// lost.
				if sent && st.madeBefore(ctx, s.Revision, name) {
					return nil
				}
				return known
			}
			sent = sent || !notMade(err)
		}
		if st.n.Map().Settings.Made(name) {
			return nil
		}
		if !retry.Sleep(ctx, core.PollInterval) {
			if sent {
				return ErrSettingsUncertain
			}
			return ErrSettingsNotMade
		}
	}
}

// notMade reports whether an error from Propose guarantees that nothing was committed.
func notMade(err error) bool {
	if remote := (*peer.RemoteError)(nil); errors.As(err, &remote) {
		return !errors.Is(remote, store.ErrUncertain)
	}
	for _, certain := range []error{peer.ErrNotDelivered, store.ErrNotLeader, store.ErrNoQuorum, store.ErrNoSpace, store.ErrClosed} {
		if errors.Is(err, certain) {
			return true
		}
	}
	return false
}

// madeBefore waits for a revision and reports whether the named change created it.
func (st *Settings) madeBefore(ctx context.Context, revision uint64, name string) bool {
	core.Poll(ctx, func() bool { s := st.n.Map().Settings; return s != nil && s.Revision >= revision })
	return st.n.Map().Settings.Made(name)
}

// askOthers calls ask concurrently for all other live nodes, and returns one of the errors.
func (st *Settings) askOthers(ctx context.Context, ask func(context.Context, *slots.Node) error) error {
	var asked sync.WaitGroup
	var errs []error
	var mu sync.Mutex
	for _, other := range st.n.Map().Nodes {
		if other.ID == st.n.ID() || other.Failed {
			continue
		}
		asked.Go(func() {
			if err := ask(ctx, other); err != nil {
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, err)
			}
		})
	}
	asked.Wait()
	if len(errs) == 0 {
		return nil
	}
	return slices.MinFunc(errs, func(a, b error) int { return strings.Compare(a.Error(), b.Error()) })
}
