package storage

import (
	"errors"
	"io"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/store"
)

// This file serves "quorate backup", which fetches one RDB file for each shard. In cluster mode, it
// follows redirects to the shard's primary, like any client. In plain mode, where the nodes appear
// as one Redis server, any replica can supply the file once it has caught up.

// Backup returns an RDB file of the shard that serves a slot, and its size. The file contains all
// writes acknowledged before the call, and its Origin describes its content. In cluster mode this
// node must lead the shard, and in plain mode it must have a replica. Otherwise, redirect is the
// error reply for the client.
func (fl *Files) Backup(slot int, kind fsm.File) (file io.ReadCloser, size int64, redirect string, err error) {
	kind.Hidden = true // A restore also needs the stored replies of ONCE, and the fencing tokens.
	part, done, redirect, err := fl.backupPart(slot, kind)
	if errors.Is(err, store.ErrNotLeader) || errors.Is(err, store.ErrNoQuorum) {
		return nil, 0, fl.router.Redirect(slot), nil
	}
	if errors.Is(err, store.ErrLent) {
		return nil, 0, "TRYAGAIN " + err.Error(), nil
	}
	if err != nil || redirect != "" {
		return nil, 0, redirect, err
	}
	defer done()
	if part.Term == 0 { // This node has just lost leadership.
		return nil, 0, fl.router.Redirect(slot), nil
	}
	file, size, err = fl.snapshotFile(kind, []fsm.SnapshotPart{part})
	return file, size, "", err
}

// backupPart opens the snapshot for Backup.
func (fl *Files) backupPart(slot int, kind fsm.File) (part fsm.SnapshotPart, done func(), redirect string, err error) {
	if fl.n.PlainCluster() {
		if redirect = fl.n.Refusal(); redirect != "" {
			return part, nil, redirect, nil
		}
		m := fl.n.Map()
		group := core.PlainGroup
		if m.Sharded() {
			group = m.Slots[slot]
		}
		if fl.n.Groups()[group] == nil {
			if leader := fl.n.Map().LeaderOf(m.Groups[group]); leader != nil && leader.ID != fl.n.ID() {
				return part, nil, fl.router.MovedTo(slot, leader, false), nil
			}
			return part, nil, core.ErrLoading, nil
		}
		part, done, err = fl.partOf(group, kind)
		return part, done, "", err
	}
	g, redirect := fl.router.Route(slot)
	if g == nil {
		return part, nil, redirect, nil
	}
	// An acknowledged cross-shard transaction may not have returned its new values to this shard yet.
	if !g.AwaitWriteBacks(writeBackTimeout) {
		return part, nil, "", store.ErrLent
	}
	var term uint64
	part, done, err = g.Follow(kind, func() { term = g.Serving() })
	part.Group, part.Term = g.ID(), term
	return part, done, "", err
}
