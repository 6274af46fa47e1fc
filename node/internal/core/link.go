package core

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// This file connects a replica to the peer port, which all Raft groups of a node share. A replica
// that is removed and later created again on the same node is a new incarnation ("life"). The group
// number in a message includes the incarnation, so that one cannot answer for another.

// link is a group's Raft transport, extended with the status requests that confirm reads.
type link struct {
	*peer.GroupTransport
	mux    *peer.Mux
	group  uint32
	number [4]byte // The encoded group number of a replica's first incarnation.
}

// NewLink returns the transport for an incarnation of a local replica.
func NewLink(mux *peer.Mux, group uint32, life int) *link {
	return linkOf(mux, mux.Group(slots.GroupNumber(group, life)), group)
}

func linkOf(mux *peer.Mux, t *peer.GroupTransport, group uint32) *link {
	l := &link{GroupTransport: t, mux: mux, group: group}
	binary.BigEndian.PutUint32(l.number[:], group)
	return l
}

// AskStatus implements store.Transport.
func (l *link) AskStatus(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, answer func(store.Status, error)) {
	l.ask(id, addr, limit, nil, answer)
}

// AskPromise is like AskStatus, and also requests the promise on which a read lease depends. See
// store/lease.go.
func (l *link) AskPromise(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, want store.Promise, answer func(store.Status, error)) {
	var more []byte
	for _, n := range []uint64{want.Term, want.Number, uint64(want.Hold)} {
		more = binary.BigEndian.AppendUint64(more, n)
	}
	l.ask(id, addr, limit, more, answer)
}

// ask sends SvcStatus to a replica. more is the request for a promise, or nil.
func (l *link) ask(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, more []byte, answer func(store.Status, error)) {
	req := l.number[:]
	if life := slots.LifeOf(string(id)); life > 1 {
		req = binary.BigEndian.AppendUint32(nil, slots.GroupNumber(l.group, life))
	}
	if more != nil {
		req = append(append([]byte(nil), req...), more...)
	}
	l.mux.Go(slots.NodeOf(string(id)), string(addr), SvcStatus, req, limit, func(b []byte, err error) {
		if err == nil && len(b) < 24 {
			err = errors.New("that node has no replica of this shard")
		}
		if err != nil {
			answer(store.Status{}, err)
			return
		}
		answer(store.Status{Term: binary.BigEndian.Uint64(b), LastIndex: binary.BigEndian.Uint64(b[8:]), Applied: binary.BigEndian.Uint64(b[16:]),
			Promised: len(b) == 25 && b[24] == 1}, nil)
	})
}

// AskLeads asks the presumed leader whether it still leads (see store/failure_detector.go). Its
// process may have restarted too quickly for the exit to be noticed.
func (l *link) AskLeads(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, answer func(leads bool, err error)) {
	req := binary.BigEndian.AppendUint32(nil, l.group)
	l.mux.Go(slots.NodeOf(string(id)), string(addr), SvcLeading, req, limit, func(b []byte, err error) {
		answer(len(b) == 1 && b[0] == 1, err)
	})
}

// AskForEntry asks the leader to add an entry, and does not wait (see store/repair.go).
func (l *link) AskForEntry(id raft.ServerID, addr raft.ServerAddress, limit time.Duration) {
	l.mux.Go(slots.NodeOf(string(id)), string(addr), SvcAdvance, binary.BigEndian.AppendUint32(nil, l.group), limit, func([]byte, error) {})
}

// StaysBehind asks a replica whether it can lead soon (see store/leadership_transfer.go).
func (l *link) StaysBehind(ctx context.Context, id raft.ServerID, addr raft.ServerAddress, index uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, caughtUpTimeout+l.mux.Distance())
	defer cancel()
	req := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(nil, l.group), index)
	b, err := l.mux.Call(ctx, slots.NodeOf(string(id)), string(addr), SvcCaughtUp, req)
	if _, old := errors.AsType[*peer.RemoteError](err); old { // Earlier releases lack the service.
		return false
	}
	return len(b) != 1 || b[0] != 1
}

// caughtUpTimeout is longer than store.Replica.AwaitCaughtUp waits.
const caughtUpTimeout = 1500 * time.Millisecond
