package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// This file implements WATCH for one shard, whose primary may be another node. Only the primary at
// the time of WATCH tracks changes to the keys. Whenever a change could have gone unnoticed, the
// watch is broken: it counts as if a key had changed (Dirty), and EXEC aborts.
//
// A watch at another node is known there by a number, which f.watches records. With several shards,
// the client's node also remembers the watched keys (noteWatched), to describe the watch to a
// cross-shard transaction (watched.go).

// Watch implements transport.Group. It registers the watch at the primary, which will run the
// transaction. A change of primary breaks the watch, so that EXEC aborts.
func (f *Group) Watch(w *fsm.Watch, db int, keys [][]byte) error {
	return f.attempt(dispatch.Loop{}, true, func(g *store.Group) error {
		f.mu.Lock()
		_, there := f.watches[w]
		f.mu.Unlock()
		if there {
			w.Break()
		}
		f.noteWatched(w, there, db, keys)
		return g.Watch(w, db, keys)
	}, func(to *slots.Node) error {
		f.mu.Lock()
		held, there := f.watches[w]
		f.mu.Unlock()
		switch {
		case there && held.node != to.ID, !there && w.Any():
			w.Break() // The earlier keys were watched at another primary.
		case !there:
			held = remoteWatch{node: to.ID, number: f.fw.next.Add(1)}
		}
		f.noteWatched(w, there, db, keys)
		if w.Dirty() {
			return nil // The transaction will abort anyway.
		}
		ctx, cancel := context.WithTimeout(context.Background(), retryLimit)
		defer cancel()
		created, err := f.call(ctx, to, SvcWatch, appendWatch(nil, held.number, db, keys))
		// The primary drops its watches with the connection. If it has acknowledged this watch
		// before and now reports it as newly created, the watch lacks the earlier keys.
		if there && (err != nil || len(created) > 0) {
			w.Break()
		}
		if err != nil {
			f.dropRemote(held) // The request may have registered it. A retry uses a new number.
			if err = forwardError(err); errors.Is(err, store.ErrUncertain) {
				return store.ErrNotLeader // Nothing was executed.
			}
			return err
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.watches == nil {
			f.watches = map[*fsm.Watch]remoteWatch{}
		}
		f.watches[w] = held
		return nil
	})
}

// Unwatch implements transport.Group.
func (f *Group) Unwatch(w *fsm.Watch) {
	f.mu.Lock()
	held, there := f.watches[w]
	delete(f.watches, w)
	f.mu.Unlock()
	f.forgetWatched(w)
	// Unwatch waits for the shard's mutex, which a script may hold. Skip it unless the watch is
	// local.
	if g := f.replica(); g != nil && w.Registered() {
		g.Unwatch(w)
	}
	*w = fsm.Watch{} // The session has no transaction in flight, and may reuse the watch.
	if there {
		f.dropRemote(held)
	}
}

// dropRemote asks another node to drop a watch. It ignores errors, because that node also drops the
// watch when the connection closes.
func (f *Group) dropRemote(held remoteWatch) {
	if to := f.fw.n.Map().Nodes[held.node]; to != nil {
		f.send(to, SvcUnwatch, binary.BigEndian.AppendUint64(nil, held.number), time.Second, func([]byte, error) {})
	}
}

// watchedElsewhere reports whether another node holds a watch.
func (f *Group) watchedElsewhere(w *fsm.Watch) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	_, there := f.watches[w]
	return there
}

// held returns the number of w, and whether w is registered at node and not known to be broken.
func (f *Group) held(node string, w *fsm.Watch) (uint64, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	held, there := f.watches[w]
	return held.number, there && held.node == node && !w.Dirty()
}

// breakWatches breaks the batch's watches that are registered at another node, because this node
// has not tracked changes to their keys.
func (f *Group) breakWatches(u *fsm.Unit) {
	for i := range u.Ops {
		w := u.Ops[i].Watch
		if w == nil {
			continue
		}
		f.mu.Lock()
		_, there := f.watches[w]
		f.mu.Unlock()
		if there {
			w.Break()
		}
	}
}

// appendWatch encodes a SvcWatch request: the watch number (8 bytes), the database (4 bytes), and
// each key prefixed with its length (4 bytes).
func appendWatch(dst []byte, number uint64, db int, keys [][]byte) []byte {
	dst = binary.BigEndian.AppendUint64(dst, number)
	dst = binary.BigEndian.AppendUint32(dst, uint32(db))
	for _, k := range keys {
		dst = append(binary.BigEndian.AppendUint32(dst, uint32(len(k))), k...)
	}
	return dst
}

func parseWatch(b []byte) (number uint64, db int, keys [][]byte, err error) {
	if len(b) < 12 {
		return 0, 0, nil, fmt.Errorf("%w: a watch of %d bytes", fsm.ErrForward, len(b))
	}
	number, db = binary.BigEndian.Uint64(b), int(binary.BigEndian.Uint32(b[8:]))
	for b = b[12:]; len(b) > 0; {
		if len(b) < 4 || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-4) {
			return 0, 0, nil, fmt.Errorf("%w: the keys of a watch", fsm.ErrForward)
		}
		n := binary.BigEndian.Uint32(b)
		keys, b = append(keys, b[4:4+n:4+n]), b[4+n:]
	}
	return number, db, keys, nil
}
