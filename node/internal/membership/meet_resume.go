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

// A node that ends while it joins a cluster may be known there already, with slots, when it starts again as the lone node that
// it was. So it notes whom it is about to join, and goes on with that at the next start.

// meetingFile has the Invitation that the node follows.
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

// dropReplaced deletes what a node without keys had before it joined others.
func (j *Join) dropReplaced() error {
	aside := filepath.Join(j.n.Options.Dir, datadir.ReplacedDir)
	if _, err := os.Stat(aside); err != nil {
		return nil
	}
	return descriptors.RemoveAll(aside)
}

// meetingNoted returns whom this node was about to join, false if nobody.
func (j *Join) meetingNoted() (to Invitation, noted bool) {
	b, err := os.ReadFile(filepath.Join(j.n.Options.Dir, meetingFile))
	if err != nil {
		return to, false
	}
	if err := json.Unmarshal(b, &to); err != nil {
		j.n.Log.Warn("cannot determine which cluster this node was about to join", "error", err)
		_ = j.forgetMeeting() // it is of no use
		return to, false
	}
	return to, true
}

// FinishMeeting goes on with what a crash has interrupted.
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
