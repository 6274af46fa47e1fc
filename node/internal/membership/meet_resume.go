package membership

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/node/datadir"
)

// After CLUSTER MEET, an empty single node joins another cluster: that cluster first adds it to the
// slot map, and the node then discards its own state.
//
// If a node crashes while joining, the cluster may already list it with its slots, although it
// restarts as a single node. It therefore records the join on disk first and resumes it at the next
// start.

// meetingFile stores the Invitation of a pending join.
const meetingFile = "meeting.json"

func (j *Join) saveMeeting(to Invitation) error {
	b, err := json.Marshal(to)
	if err != nil {
		return err
	}
	return datadir.WriteFile(filepath.Join(j.n.Options.Dir, meetingFile), b)
}

func (j *Join) forgetMeeting() error {
	if err := os.Remove(filepath.Join(j.n.Options.Dir, meetingFile)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// dropReplaced deletes the files that an empty node had before it joined.
func (j *Join) dropReplaced() error {
	aside := filepath.Join(j.n.Options.Dir, datadir.ReplacedDir)
	if _, err := os.Stat(aside); err != nil {
		return nil
	}
	return descriptors.RemoveAll(aside)
}

// meetingNoted returns the pending join, if there is one.
func (j *Join) meetingNoted() (to Invitation, noted bool) {
	b, err := os.ReadFile(filepath.Join(j.n.Options.Dir, meetingFile))
	if err != nil {
		return to, false
	}
	if err := json.Unmarshal(b, &to); err != nil {
		j.n.Log.Warn("cannot determine which cluster this node was about to join", "error", err)
		_ = j.forgetMeeting() // The file is unusable.
		return to, false
	}
	return to, true
}

// FinishMeeting resumes a join that a crash interrupted.
func (j *Join) FinishMeeting() {
	to, noted := j.meetingNoted()
	if !noted {
		return
	}
	if j.n.CurrentCluster() == to.Cluster {
		if err := errors.Join(j.dropReplaced(), j.forgetMeeting()); err != nil {
			j.n.Log.Warn("cannot delete the data that this node had before it joined", "error", err)
		}
		return
	}
	j.n.Log.Info("resuming an interrupted join", "address", to.PeerAddr)
	if _, err := j.beginMeeting(to.PeerAddr, true); err != nil && !j.n.Stopping() {
		j.n.Log.Warn("abandoned the interrupted join", "address", to.PeerAddr, "error", err)
	}
}
