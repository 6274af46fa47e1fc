package store

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/store/wal"
)

// A replica whose log was damaged (wal.DamageError) and goes on without what is gone may lack entries that
// it has acknowledged. With its vote another one that lacks them too could be elected, and they would
// be lost although a majority had them. So it doesn't vote and doesn't stand for election: it recovers.
// That is written down beside its vote before the log is changed, and ends when it has all that a
// leader's log held at some moment after its start:
//
//   - That leader was elected without this replica, or with it while its log was whole. Either way the
//     leader has every committed entry, and also those that may still become committed because
//     this replica's acknowledgement was counted before the damage.
//   - The leader's commit index at that moment is not enough: the latter lie behind it.
//   - To have all is to have them committed in the leader's term. Entries of the replica's own that reach as
//     far may be others, which the leader has replaced and the damaged part of the log had forgotten.
//
// Until then it takes entries and acknowledges them as any follower does: it has what it acknowledges
// from now on and all before it. Its answers to reads' questions for its term count too, as terms are not in the log.
//
// To stay a learner until the others promote it would need a change of members for each damaged
// group, and a majority for that which may not be there without this replica.

// keyRecovering is where the stable store has the reason why a replica recovers; empty or absent: it doesn't.
const keyRecovering = "quorate-recovering"

var errRecovering = errors.New("this replica's log was damaged: it does not vote until it has caught up with a leader")

// SetRecovering has the replica in dir, which isn't open, recover from its next start on, or with an
// empty reason no longer.
func SetRecovering(dir, reason string) error {
	return changeStopped(dir, func(f *Files) error { return f.Stable.Set([]byte(keyRecovering), []byte(reason)) })
}

// changeStopped changes the files of a replica that is not open.
func changeStopped(dir string, change func(*Files) error) error {
	if _, err := os.Stat(filepath.Join(dir, "raft.db")); err != nil { // it would be made
		return fmt.Errorf("open the vote: %w", err)
	}
	f, err := OpenFiles(dir, true, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	return errors.Join(change(f), f.Close())
}

// Voters returns who votes in the group of a replica that isn't open, as far as its files say; none: they
// don't. With a GapError, it returns those of the snapshot.
func Voters(dir string, log *wal.Log) (ids []string, err error) {
	a, err := OpenArchive(dir, log)
	if err != nil {
		return nil, err
	}
	defer a.Close()
	first, last, err := a.Behind()
	var members raft.Configuration
	if a.Snapshot != nil {
		members = a.Snapshot.Configuration
	}
	if err == nil {
		if members, err = lastConfiguration(members, a.log, first, last); err != nil {
			return nil, err
		}
	}
	return voterIDs(members), err
}

// lastConfiguration returns the last configuration in a range of entries, or c if they have none.
func lastConfiguration(c raft.Configuration, log raft.LogStore, first, last uint64) (raft.Configuration, error) {
	for i := last; i >= first && i > 0; i-- {
		var l raft.Log
		if err := log.GetLog(i, &l); err != nil {
			return c, fmt.Errorf("log entry %d: %w", i, err)
		}
		if l.Type == raft.LogConfiguration {
			return raft.DecodeConfiguration(l.Data), nil
		}
	}
	return c, nil
}

// readRecovering notes at the start whether the replica recovers.
func (r *Replica) readRecovering() error {
	reason, err := r.files.Stable.Get([]byte(keyRecovering))
	if err != nil && err.Error() != errNotFound.Error() {
		return fmt.Errorf("read whether the replica recovers: %w", err)
	}
	if len(reason) > 0 {
		r.recovering.Store(true)
		r.log.Warn("the log of this replica was damaged: it does not vote until it has caught up with a leader", "reason", string(reason))
	}
	return nil
}

// Recovering reports whether this replica doesn't vote because it lacks what it has acknowledged.
func (r *Replica) Recovering() bool { return r.recovering.Load() }

// Covered reports whether the group has all that a damaged log of this replica may have lost: the replica doesn't recover, or a leader has
// answered it. Of a replica without others nobody can say that.
func (r *Replica) Covered() bool {
	return (!r.recovering.Load() || r.leaderFound.Load()) && len(r.Members()) > 1
}

// recoverLoop ends when the replica doesn't recover any more.
func (r *Replica) recoverLoop(stable raft.StableStore) {
	defer r.wg.Done()
	t := time.NewTicker(r.opt.Timeout)
	defer t.Stop()
	var goal Status
	for goal.LastIndex == 0 || r.raft.CurrentTerm() != goal.Term || r.raft.CommitIndex() < goal.LastIndex {
		select {
		case <-r.stop:
			return
		case <-t.C:
		}
		if goal.LastIndex == 0 || r.raft.CurrentTerm() != goal.Term {
			goal = r.leaderStatus()
			r.leaderFound.Store(goal.LastIndex != 0)
		}
	}
	if err := stable.Set([]byte(keyRecovering), nil); err != nil {
		r.log.Error("the replica continues without voting", "error", err)
		return
	}
	r.recovering.Store(false)
	r.log.Info("the log has all committed entries again: this replica resumes voting", "index", goal.LastIndex, "term", goal.Term)
}

// leaderStatus returns how the leader of the current term stands, or nothing.
func (r *Replica) leaderStatus() Status {
	// In this order: a new term forgets the leader of the last one first.
	term := r.raft.CurrentTerm()
	addr, id := r.leader()
	if id == "" || id == r.id || r.raft.CurrentTerm() != term {
		return Status{}
	}
	st, err := statusOf(context.Background(), r.trans, id, addr, 2*r.opt.Timeout)
	if err != nil || st.Term != term {
		return Status{}
	}
	return st
}

// recoveringVotes is a stable store that takes no vote while the replica recovers. A vote
// that isn't written isn't given.
type recoveringVotes struct {
	raft.StableStore
	r *Replica
}

// SetUint64 implements raft.StableStore.
func (s recoveringVotes) SetUint64(key []byte, n uint64) error {
	if string(key) == keyVoteTerm && s.r.recovering.Load() {
		return errRecovering
	}
	return s.StableStore.SetUint64(key, n)
}

// recoveringTransport asks nobody for a vote while the replica recovers: that would only disturb the others.
type recoveringTransport struct {
	Transport
	r *Replica
}

// RequestPreVote implements raft.WithPreVote.
func (t recoveringTransport) RequestPreVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.r.recovering.Load() {
		resp.Term = args.Term - 1 // refused, by a node that doesn't know more
		return nil
	}
	return t.Transport.RequestPreVote(id, addr, args, resp)
}

// RequestVote implements raft.Transport.
func (t recoveringTransport) RequestVote(id raft.ServerID, addr raft.ServerAddress, args *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	if t.r.recovering.Load() {
		return errRecovering
	}
	return t.Transport.RequestVote(id, addr, args, resp)
}
