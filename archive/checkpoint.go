package archive

import (
	"context"
	"fmt"
	"strings"
)

// The log archive keeps each shard's Raft entries in a backup location, for point-in-time restores.
// A restore point in it records which entries were committed at a given time.

// Checkpoint is a node's statement of how far the archive reaches. It shows that an idle shard had
// no writes while others had, and that the newest log file is not missing. One file for each node
// costs one request; a restore point in each idle shard's log would cost one for each shard.
type Checkpoint struct {
	Name   string     `json:"name"`
	Shards []Position `json:"shards"`
}

// Position says how far the archive of one shard reaches.
type Position struct {
	Shard uint32 `json:"shard"`
	Index uint64 `json:"index"` // the last entry that was committed at Until
	Until int64  `json:"until"` // Unix ms

	// The other fields come from the shard's primary. A replica that stops sets only those above.
	Term    uint64 `json:"term,omitempty"`
	Log     string `json:"log,omitempty"`     // the newest log file, which reaches Index
	Checked int64  `json:"checked,omitempty"` // Unix ms of the last check
	// Since is a time from which the shard can be restored, as that check found; 0 if it cannot.
	Since   int64  `json:"since,omitempty"`
	Problem string `json:"problem,omitempty"`
}

const checkpointPrefix = "checkpoint-"

// CheckpointName returns the name of a node's checkpoint.
func CheckpointName(node string) string { return checkpointPrefix + node }

// IsCheckpoint reports whether a file name is that of a checkpoint.
func IsCheckpoint(name string) bool {
	return strings.HasPrefix(name, checkpointPrefix) && !strings.Contains(name, ".")
}

// Encode returns the content of the checkpoint's file.
func (c Checkpoint) Encode() []byte { return seal(c) }

// ReadCheckpoint reads the named checkpoint.
func ReadCheckpoint(ctx context.Context, p Opener, name string) (c Checkpoint, err error) {
	if err = readMetadata(ctx, p, name, &c); err == nil && c.Name != name {
		return Checkpoint{}, fmt.Errorf("%w: it has the content of %.100q", ErrDamaged, c.Name)
	}
	return c, err
}
