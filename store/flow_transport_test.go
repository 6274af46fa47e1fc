package store

import (
	"errors"
	"io"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// late is a transport to a node that opens its replica after some questions.
type late struct {
	Transport
	questions int // still to come before
}

func (l *late) AskStatus(_ raft.ServerID, _ raft.ServerAddress, _ time.Duration, answer func(Status, error)) {
	if l.questions--; l.questions >= 0 {
		answer(Status{}, errors.New("no replica of this group there"))
		return
	}
	answer(Status{}, nil)
}

func (l *late) InstallSnapshot(raft.ServerID, raft.ServerAddress, *raft.InstallSnapshotRequest, *raft.InstallSnapshotResponse, io.Reader) error {
	if l.questions >= 0 {
		return errors.New("no group")
	}
	return nil
}

// TestSnapshotWaitsForReplica: a snapshot is sent once there is somebody to take it, and nobody
// waits for a node that isn't a member, or in a term that is over.
func TestSnapshotWaitsForReplica(t *testing.T) {
	leader := openReplicas(t, 3, slowFSM{})[0]
	member := leader.Members()[0].ID
	for _, c := range []struct {
		id   raft.ServerID
		term uint64
		ok   bool
	}{{member, leader.Serving(), true}, {"stranger", leader.Serving(), false}, {member, leader.Serving() - 1, false}} {
		l := &late{questions: 3}
		file, err := os.Open(os.DevNull)
		must(t, err)
		install := func() error {
			return flowTransport{l, leader}.InstallSnapshot(c.id, "", &raft.InstallSnapshotRequest{Term: c.term}, &raft.InstallSnapshotResponse{}, file)
		}
		first := install()
		if closed := file.Close() != nil; closed != c.ok || first == nil || (install() == nil) != c.ok {
			t.Errorf("%+v: %v; the file was closed: %t", c, first, closed)
		}
	}
}
