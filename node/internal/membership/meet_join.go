package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/transport/peer"
)

// How a node without keys joins the cluster that it has met. The others enter it into their map together with the slots that it was
// asked to serve, and only then it gives up its own cluster of one. From its request on they may count on it, whatever it hears.
// So it repeats the request until the answer is clear, and clients' commands wait meanwhile: with a key written here
// it couldn't join any more, and its slots would belong to nobody.

const (
	joins      = 30 * time.Second // the request to join others may take
	heldFor    = 30 * time.Second // clients' commands wait at the most, while nobody answers whether they have entered this node
	askJoining = 50 * time.Millisecond
)

// errJoining says that a node can't take in another one because it is about to join others itself. Two nodes that meet each
// other at the same moment would change places otherwise.
var errJoining = errors.New("TRYAGAIN the node is joining others at the moment")

// errOther says that a node belongs to others than it did when it was asked to be met.
var errOther = errors.New("another cluster answers")

// errNotJoined is how an error of enroll begins if the request to join was sent.
var errNotJoined = errors.New("join the cluster of")

// errUnclear says that others may have entered this node into their map.
var errUnclear = errors.New("the other cluster may already have added this node")

// enrollSurely is enroll for a node that the others may count on from the first request on. It repeats the request, which changes
// nothing the second time, until the answer says that they do or that they don't.
// entered says that an earlier one may have been answered.
func (j *Join) enrollSurely(ctx context.Context, to Invitation, self slots.Node, brings []slots.Range, entered bool) error {
	for end := core.Elapsed(heldFor); ; {
		within, cancel := context.WithTimeout(ctx, joins)
		err := j.enroll(within, to, self, brings)
		cancel()
		if err == nil {
			return nil
		}
		if entered = entered || mayHaveJoined(err); !entered {
			return err
		}
		if end() || ctx.Err() != nil {
			return fmt.Errorf("%w: %w", errUnclear, err)
		}
		j.n.Sleep(ctx, askJoining)
	}
}

// mayHaveJoined reports whether after an error of enroll the others may have entered this node.
func mayHaveJoined(err error) bool {
	if !errors.Is(err, errNotJoined) || errors.Is(err, peer.ErrNotDelivered) {
		return false
	}
	// The node that was asked has asked the leader of the control group in its turn.
	return !errors.As(err, new(*peer.RemoteError)) || core.MatchesAny(err, core.UncertainErrors...)
}

// serveInvite implements svcInvite. The node goes on with it if whoever asks waits no longer.
func (j *Join) serveInvite(ctx context.Context, _ string, req []byte) ([]byte, error) {
	var to Invitation
	if err := json.Unmarshal(req, &to); err != nil {
		return nil, err
	}
	joined := make(chan error, 1)
	// Owned by Node. Ends by the limits of joinCluster, or when n.stop closes; Close waits. It reports through joined.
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

// mayAdmit keeps this node, while it is alone, from joining others until done is called. An error says that it does already.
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

// ReleaseDefaultSlots takes the slots from the node that serves all of them only because nobody has said who does. Nobody does then.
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

// BlockJoins waits until this node isn't joining others, and keeps it from that until done is called: what it is asked to do with its
// slots meanwhile would be lost.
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

// joinCluster has this node, which is free, join another cluster with the slots that it was asked to serve. When it returns nil
// the others count on this node, which hears from them in a moment.
func (j *Join) joinCluster(ctx context.Context, to Invitation) error {
	altered, ok := j.n.TryLockMembership()
	if !ok {
		return errJoining // whoever asked looks again
	}
	defer altered()
	m := j.n.Map()
	if m.Cluster == to.Cluster {
		return nil
	}
	if len(m.Nodes) != 1 {
		return errJoining // others have just joined this one
	}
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
		return err // the note stays
	} else if err != nil {
		return errors.Join(refusedForGood(err), j.forgetMeeting())
	}
	if err := j.restart(j.n.NewIdentity("cluster", self.ID, to.Cluster)); err != nil {
		return err
	}
	return j.claim(ctx, brings)
}

// claim has this node, which has just joined others, serve the slots that it has brought. The others have entered it with them, but for
// those that it was given after a first request whose answer was lost.
func (j *Join) claim(ctx context.Context, brings []slots.Range) error {
	ctx, cancel := context.WithTimeout(ctx, joins)
	defer cancel()
	if j.n.WaitUntil(ctx, func() bool { return j.n.Map().Nodes[j.n.ID()] != nil }); ctx.Err() != nil || j.n.Stopping() {
		return nil // it is a member all the same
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

// refusedForGood returns an error of the other cluster as a *permanentError if no repetition changes it.
func refusedForGood(err error) error {
	for _, text := range []string{"is already busy", "was removed from this cluster", "has feature level"} {
		if strings.Contains(err.Error(), text) {
			return never(true, "%v", err)
		}
	}
	return err
}

// restart is begin for a node without keys: nothing of what it had is kept.
func (j *Join) restart(next *datadir.Identity) error {
	if err := j.begin(next); err != nil {
		return err
	}
	return errors.Join(j.forgetMeeting(), j.dropReplaced())
}

// giveUp holds back clients' commands while a node without keys gives up its groups. If it has keys after all they go on.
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
		open, err := g.Hold(ctx, migration.DrainTimeout, &all)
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
