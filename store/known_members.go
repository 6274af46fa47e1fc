package store

import (
	"encoding/binary"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	"go.etcd.io/bbolt"

	"github.com/quorate/quorate/store/checksum"
	"github.com/quorate/quorate/store/wal"
)

// A damaged log can lose the entries that changed the group's members. By what is left, the founder
// of a group would be its only voter again, and would impose its truncated log on the others. A
// replica therefore keeps a copy of the newest committed configuration in its stable store.
//
// The alternative is to ask the peers. But a repair runs before the node can reach them, or
// offline.

// keyMembers is the key of that copy: the index (8 bytes, big endian), the configuration and a
// checksum.
const keyMembers = "quorate-members"

// readMembers returns the copy. The index is 0 if the copy is missing or damaged.
func readMembers(s raft.StableStore) (index uint64, c raft.Configuration) {
	b, _ := s.Get([]byte(keyMembers)) // A missing key is an error.
	b, state := checksum.Cut(keyMembers, b)
	if state == checksum.Missing || len(b) <= 8 {
		return 0, c
	}
	return binary.BigEndian.Uint64(b), raft.DecodeConfiguration(b[8:])
}

// noteMembers records a committed configuration. A replay of older ones does not change the copy.
func (r *Replica) noteMembers(index uint64, c raft.Configuration) {
	r.commits.set(c)
	if known, _ := readMembers(r.files.Stable); index <= known {
		return
	}
	b := append(binary.BigEndian.AppendUint64(nil, index), raft.EncodeConfiguration(c)...)
	if err := r.files.Stable.Set([]byte(keyMembers), checksum.Append(keyMembers, b)); err != nil {
		r.log.Warn("cannot store a copy of the members; retrying at the next change or start", "error", err)
	}
}

// LostVoters returns the voters of a stopped replica's group, if its log and snapshot have lost the
// entry that named them. Otherwise it returns nil, and Voters applies.
func LostVoters(dir string, log *wal.Log) ([]string, error) {
	a, err := OpenArchive(dir, log)
	if err != nil {
		return nil, err
	}
	defer a.Close()
	bolt, err := newBolt(filepath.Join(dir, "raft.db"), false, &bbolt.Options{Timeout: time.Second, ReadOnly: true})
	if err != nil {
		return nil, err
	}
	defer bolt.Close()
	_, last, _ := a.Behind() // If the log is unusable, last is 0.
	if a.Snapshot != nil {
		last = max(last, a.Snapshot.Index)
	}
	if index, c := readMembers(bolt); index > last {
		return voterIDs(c), nil
	}
	return nil, nil
}

func voterIDs(c raft.Configuration) (ids []string) {
	for _, s := range c.Servers {
		if s.Suffrage == raft.Voter {
			ids = append(ids, string(s.ID))
		}
	}
	return ids
}
