package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/nodeerr"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/transport/peer"
)

// This file is the joining node's side of CLUSTER MEET. A node that was started alone is a cluster
// with Raft groups of its own. To join another cluster, it must discard them, so it must have no
// keys.
//
// An empty node joins in two steps. The cluster adds it to the slot map together with its assigned
// slots, and only then does the node abandon its single-node cluster. Once the request is sent, the
// cluster may depend on the node even if the response is lost. The node therefore retries until the
// outcome is certain, and holds back client commands in the meantime, for about heldFor per
// attempt. A key written now would prevent the join and leave its slots unserved.

const (
	joins      = 30 * time.Second // Timeout of a join request.
	heldFor    = 30 * time.Second // How long client commands are held while the outcome is unknown.
	askJoining = 50 * time.Millisecond
)

// errJoining means that a node cannot admit another because it is itself joining a cluster.
// Otherwise, two nodes that meet each other simultaneously would swap clusters.
var errJoining = nodeerr.ErrJoining

// errOther means that the target node is no longer in the cluster that this node wants to join.
var errOther = nodeerr.ErrOtherCluster

// errNotJoined wraps the errors of the join request itself in enroll.
var errNotJoined = errors.New("join the cluster of")

// errUnclear means that the cluster may have added this node.
var errUnclear = errors.New("the other cluster may already have added this node")

// enrollSurely repeats the join request (enroll), which is idempotent, until the outcome is certain
// or heldFor has passed. In the latter case, it returns errUnclear. entered tells whether an
// earlier request may have succeeded.
func (j *Join) enrollSurely(ctx context.Context, to Invitation, self slots.Node, brings []slots.Range, entered bool) error {
	for end := core.Elapsed(heldFor); ; {
		within, cancel := context.WithTimeout(ctx, joins)
		err := j.enroll(within, to, self, brings)
		cancel()
		if err == nil {
			return nil
		}
		// A target that has left the cluster cannot tell the outcome any more. A permanent refusal
		// is final, whatever became of earlier requests.
		if entered = entered || mayHaveJoined(err); !entered || core.MatchesAny(err, errOther, nodeerr.ErrIneligible) {
			return err
		}
		if end() || ctx.Err() != nil {
			return fmt.Errorf("%w: %w", errUnclear, err)
		}
		j.n.Sleep(ctx, askJoining)
	}
}

// mayHaveJoined reports whether the cluster may have added this node despite an error from enroll.
func mayHaveJoined(err error) bool {
	if !errors.Is(err, errNotJoined) || errors.Is(err, peer.ErrNotDelivered) {
		return false
	}
	// The remote node forwards the request to the control leader, so its own result can be
	// uncertain.
	return !errors.As(err, new(*peer.RemoteError)) || core.MatchesAny(err, core.UncertainErrors...)
}

// serveInvite implements core.SvcInvite. The join continues if the caller stops waiting.
func (j *Join) serveInvite(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var to Invitation
	if err := json.Unmarshal(req, &to); err != nil {
		return nil, err
	}
	joined := make(chan error, 1)
	// The goroutine is bounded by the timeouts of joinCluster, and exits when the node stops.
	if !j.n.Spawn(func() {
		ctx, cancel := j.n.StopContext()
		defer cancel()
		joined <- j.joinCluster(ctx, to)
	}) {
		return nil, core.ErrStopping
	}
	select {
	case err := <-joined:
		return nil, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// mayAdmit prevents a single node from joining another cluster until done is called, so that it can
// admit a node to its own (see errJoining). It fails if a join is in progress.
func (j *Join) mayAdmit(ctx context.Context) (done func(), err error) {
	if !j.n.ClusterMode() || len(j.n.Map().Nodes) != 1 {
		return func() {}, nil
	}
	for {
		if done, ok := j.n.TryLockMembership(); ok {
			return done, nil
		}
		if j.joining.Load() {
			return nil, errJoining
		}
		if j.n.Sleep(ctx, core.LeaderPoll); ctx.Err() != nil || j.n.Stopping() {
			return nil, errJoining
		}
	}
}

// ReleaseDefaultSlots unassigns all slots if they are served only by default, because no operator
// has assigned any. It makes room for the first explicit assignment, by CLUSTER ADDSLOTS or by a
// joining node that brings its slots.
func (j *Join) ReleaseDefaultSlots(ctx context.Context) error {
	m := j.n.Map()
	if m.Claimed {
		return nil
	}
	for _, id := range m.GroupIDs() {
		ranges := m.RangesOf(id)
		if len(ranges) == 0 {
			continue
		}
		err := j.leaders.CallWithRetry(ctx, id, core.SvcGive, migration.GiveRequest{Group: id, Slots: ranges, Empty: true})
		if err != nil {
			return fmt.Errorf("shard %d serves all slots: %w", id, err)
		}
	}
	if !core.Poll(ctx, func() bool { return j.n.Map().Claimed }) {
		return ctx.Err()
	}
	return nil
}

// BlockJoins waits until no join is in progress, and prevents joins until done is called. Slot
// changes made during a join would be lost.
func (j *Join) BlockJoins(ctx context.Context) (done func(), err error) {
	for {
		j.n.WaitUntil(ctx, func() bool { return j.n.Map().Cluster != "" && !j.joining.Load() })
		if done, err = j.mayAdmit(ctx); err == nil && j.n.Map().Cluster != "" {
			return done, nil
		}
		if err == nil {
			done()
			err = core.ErrNoCluster
		}
		if ctx.Err() != nil || j.n.Stopping() {
			return nil, err
		}
	}
}

// joinCluster moves this empty single node, with its assigned slots, into another cluster. If it
// returns nil, the cluster lists this node and will contact it shortly.
func (j *Join) joinCluster(ctx context.Context, to Invitation) error {
	altered, ok := j.n.TryLockMembership()
	if !ok {
		return errJoining // The caller retries.
	}
	defer altered()
	m := j.n.Map()
	if m.Cluster == to.Cluster {
		return nil
	}
	if len(m.Nodes) != 1 {
		return errJoining // Another node has just joined this one.
	}
	// Nodes that this one has sent ahead to another cluster learn of their removal from it, so it
	// may follow only after they have left.
	if !j.ahead.gone(ctx, j.n.Core) {
		return errNotYet
	}
	j.joining.Store(true)
	defer j.joining.Store(false)
	done, err := j.giveUp(ctx)
	if err != nil {
		return err
	}
	defer done()
	// A pending join is recorded on disk. A record for the same cluster means that an earlier
	// attempt may have succeeded.
	before, entered := j.meetingNoted()
	entered = entered && before.Cluster == to.Cluster
	if err := j.saveMeeting(to); err != nil {
		return err
	}
	var brings []slots.Range
	if m = j.n.Map(); m.Claimed {
		brings = slots.RangesWhere(func(slot int) bool { return m.Slots[slot] != 0 })
	}
	self := j.n.SelfFor(to.PeerAddr)
	if err := j.enrollSurely(ctx, to, self, brings, entered); errors.Is(err, errUnclear) {
		return err // Keep the record of the pending join.
	} else if err != nil {
		return errors.Join(refusedForGood(err), j.forgetMeeting())
	}
	if err := j.restart(j.identityIn("cluster", self.ID, to.Cluster)); err != nil {
		return err
	}
	return j.claim(ctx, brings)
}

// claim assigns to this node any of its former slots that are still unassigned after the join. That
// happens if the cluster accepted an earlier request whose response was lost, and the node was
// given more slots before it retried. The cluster ignores the slots of a repeated request.
func (j *Join) claim(ctx context.Context, brings []slots.Range) error {
	ctx, cancel := context.WithTimeout(ctx, joins)
	defer cancel()
	if j.n.WaitUntil(ctx, func() bool { return j.n.Map().Nodes[j.n.ID()] != nil }); ctx.Err() != nil || j.n.Stopping() {
		return nil // The join has succeeded anyway.
	}
	m := j.n.Map()
	left := slots.RangesWhere(func(slot int) bool {
		return m.Slots[slot] == 0 && slices.ContainsFunc(brings, func(r slots.Range) bool { return r.First <= slot && slot <= r.Last })
	})
	if left == nil {
		return nil
	}
	if err := j.n.ProposeRetry(ctx, slots.Change{Assign: j.n.ID(), Slots: left}); err != nil {
		j.n.Log.Warn("slots that this node used to serve are now unassigned", "slots", left, "reason", err)
	}
	return nil
}

// refusedForGood converts an error from the other cluster to a *permanentError if retrying cannot
// help.
func refusedForGood(err error) error {
	if errors.Is(err, nodeerr.ErrIneligible) {
		return never(true, "%v", err)
	}
	return err
}

// restart switches a node without keys to a new identity. Unlike begin, it deletes the old files
// immediately, because they hold no data.
func (j *Join) restart(next *datadir.Identity) error {
	if err := j.begin(next); err != nil {
		return err
	}
	return errors.Join(j.forgetMeeting(), j.dropReplaced())
}

// giveUp holds back client commands until done is called, so that an empty node can discard its
// shards. If the node has keys, it releases the commands and fails.
func (j *Join) giveUp(ctx context.Context) (done func(), err error) {
	var opens []func()
	done = func() {
		for _, open := range opens {
			open()
		}
	}
	all := fsm.SlotSet{}
	all.Add(0, hashslot.Count-1)
	for id, g := range j.n.Groups() {
		open, err := g.Hold(ctx, g.DrainTimeout(), &all)
		if err != nil {
			done()
			return nil, fmt.Errorf("TRYAGAIN client commands are taking too long: %w", err)
		}
		opens = append(opens, open)
		keys := 0
		if g.View(func(m *fsm.Machine) { keys = m.Keyspace().Len() }); keys > 0 {
			done()
			return nil, fmt.Errorf("this node has keys in shard %d", id)
		}
	}
	return done, nil
}
