package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// invalidationStream is what the leader says of changes, for the clients of this node: the other end of changes.go. Whoever
// leads next is asked anew, and all keys count as changed then.
//
// A client's keys are entered when the answer to its read has come. What was changed since the read ran is remembered
// here and announced then, in its order, as if the keys had been entered where the read ran.
type invalidationStream struct {
	mu      sync.Mutex
	more    sync.Cond // signalled when a notice has come or the stream has ended; its lock is mu
	node    string    // that announces them; "": none
	number  uint64    // drawn for it
	agreed  bool      // it announces them from now on
	seen    uint64
	recent  []recentChange
	size    int    // of recent
	from    uint64 // recent has all that has come since
	renewed time.Time
	state   streamState     // of keepSubscribed
	begin   simulated.Mutex // held while a node is asked to announce its changes; before mu
}

type recentChange struct {
	at     uint64 // its number
	client int64
	key    []byte // nil: all
}

const (
	maxRecent = 1 << 20 // bytes of changes that are remembered
	silentFor = 2 * time.Second
)

// Subscribe implements transport.Others.
func (s *Servers) Subscribe(wanted func() bool) error {
	fw := s.fw
	fw.mu.Lock()
	subscribed := fw.subscribed
	fw.subscribed = true
	fw.mu.Unlock()
	// Owned by Node. It stops when nobody wants to know any more, or n.Stopping() closes; Close waits.
	if !subscribed && !fw.n.Spawn(func() { fw.keepSubscribed(wanted) }) {
		return store.ErrClosed
	}
	if !fw.n.Several() {
		return nil // all changes are made here, also while the node loads
	}
	for _, f := range fw.groups() {
		if err := f.Subscribe(); err != nil {
			return err
		}
	}
	return nil
}

// Subscribe has this node's clients notified of what changes in the group from now on, if there are some that cache keys.
func (f *Group) Subscribe() error {
	if !f.fw.wantsChanges() {
		return nil
	}
	return f.attempt(dispatch.Loop{}, true, func(*store.Group) error { return nil }, func(to *slots.Node) error { return f.subscribe(to, subscriptionLasts/2) })
}

// keepSubscribed follows the leaders.
func (fw *Forwarder) keepSubscribed(wanted func() bool) {
	tick := time.NewTicker(renewEvery / 10)
	defer tick.Stop()
	began := time.Now()
	for {
		select {
		case <-fw.n.Stopping():
			return
		case <-tick.C:
		}
		fw.mu.Lock()
		if !wanted() {
			fw.subscribed = false
			fw.mu.Unlock()
			for f := range fw.all() {
				f.invalidations.end()
			}
			return
		}
		fw.mu.Unlock()
		for _, f := range fw.groups() {
			f.renewSubscription(began)
		}
	}
}

// renewSubscription keeps this node subscribed to the group's changes. began is since when somebody wants to know them.
func (f *Group) renewSubscription(began time.Time) {
	h := &f.invalidations
	if h.state.last.Before(began) {
		h.state = streamState{last: began}
	}
	if f.Here() != nil {
		h.state = streamState{last: time.Now()}
		h.end()
		return
	}
	if to := f.Leader(); to != nil && f.subscribe(to, renewEvery) == nil {
		h.state = streamState{last: time.Now()}
	} else if !h.state.reported && time.Since(h.state.last) > silentFor {
		h.state.reported = true
		f.fw.opt.Tracker.Replaced() // this node may be cut off from those that go on
	}
}

// streamState is what keepSubscribed remembers of a group.
type streamState struct {
	last     time.Time // when the leader has agreed
	reported bool      // that nobody has agreed for long
}

// subscribe has a node announce its changes, if it hasn't agreed to within the last age.
func (f *Group) subscribe(to *slots.Node, age time.Duration) error {
	h := &f.invalidations
	if h.freshFor(to.ID, age) {
		return nil
	}
	h.begin.Lock()
	defer h.begin.Unlock()
	if h.freshFor(to.ID, age) {
		return nil
	}
	h.mu.Lock()
	anew := !h.agreed || h.node != to.ID
	if anew {
		h.endLocked()
		h.node, h.number = to.ID, rand.Uint64()|1
	}
	number := h.number
	h.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), retryLimit)
	defer cancel()
	_, err := f.call(ctx, to, SvcSubscribe, binary.BigEndian.AppendUint64(nil, number))
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil || h.number != number {
		if h.number == number {
			h.endLocked()
		}
		return store.ErrNotLeader
	}
	h.agreed, h.renewed = true, time.Now()
	if anew {
		f.fw.opt.Tracker.Replaced()
	}
	return nil
}

func (h *invalidationStream) freshFor(node string, age time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.agreed && h.node == node && time.Since(h.renewed) < age
}

func (h *invalidationStream) end() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.endLocked()
}

func (h *invalidationStream) endLocked() {
	h.node, h.number, h.agreed, h.seen, h.from = "", 0, false, 0, 0
	h.recent, h.size = nil, 0
	h.more.Broadcast()
}

// numberFor returns under which number this node is subscribed to a node's changes, 0 if it isn't.
func (h *invalidationStream) numberFor(node string) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.node != node {
		return 0
	}
	return h.number
}

// awaitLocked waits until everything up to a count has come. If it doesn't, the stream has to begin anew. The caller holds
// h.mu.
func (h *invalidationStream) awaitLocked(number, count uint64) bool {
	if h.number == number && h.seen >= count {
		return true
	}
	late := time.AfterFunc(renewEvery, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.number == number && h.seen < count {
			h.endLocked()
		}
	})
	defer late.Stop()
	for h.number == number && h.seen < count {
		h.more.Wait()
	}
	return h.number == number
}

// serveChanged takes notices. It runs where the connection is read, so that they stay in order.
func (f *Group) serveChanged(from string, req, dst []byte) []byte {
	h := &f.invalidations
	if len(req) < 16 {
		return dst
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.node != from || h.number != binary.BigEndian.Uint64(req) {
		return dst
	}
	at := binary.BigEndian.Uint64(req[8:])
	if at != h.seen {
		h.keep(recentChange{at: at})
		f.fw.opt.Tracker.Replaced()
	}
	next, err := f.passOn(at, req[16:])
	if err != nil {
		f.fw.opt.Logger.Error("cannot decode another node's list of changed keys", "node", from, "error", err)
		f.fw.opt.Tracker.Replaced()
		h.endLocked()
		return dst
	}
	h.seen = max(h.seen, next)
	h.more.Broadcast()
	if d := f.fw.opt.Delivery; d != nil && d.Pending() {
		return append(dst, 1) // see SvcDelivered
	}
	return dst
}

var errChange = errors.New("malformed change")

// passOn notifies this node's clients of changes, of which the first has the number at. It returns the number of the next one.
func (f *Group) passOn(at uint64, list []byte) (uint64, error) {
	h, t := &f.invalidations, f.fw.opt.Tracker
	for ; len(list) > 0; at++ {
		kind := list[0]
		list = list[1:]
		switch kind {
		case noticeKey:
			client, size := binary.Uvarint(list)
			if size <= 0 {
				return at, errChange
			}
			length, more := binary.Uvarint(list[size:])
			if more <= 0 || length > uint64(len(list)-size-more) {
				return at, errChange
			}
			key := list[size+more : size+more+int(length)]
			list = list[size+more+int(length):]
			t.Changed(int64(client), key)
			h.keep(recentChange{at, int64(client), append([]byte{}, key...)})
		case noticeApplied:
			t.Applied()
		case noticeReplaced:
			f.replaced()
			h.keep(recentChange{at: at})
		case noticeFound:
			if len(list) < 8 {
				return at, errChange
			}
			f.found(binary.BigEndian.Uint64(list))
			list = list[8:]
		default:
			return at, errChange
		}
	}
	return at, nil
}

// keep remembers a change for reads whose answers are still to come.
func (h *invalidationStream) keep(c recentChange) {
	h.recent = append(h.recent, c)
	h.size += len(c.key) + 64
	for h.size > knob.RecentChanges.Of(maxRecent) && len(h.recent) > 1 {
		h.size -= len(h.recent[0].key) + 64
		h.from = h.recent[0].at + 1
		h.recent = h.recent[1:]
	}
}

// passOnUpTo passes on to this node's clients all that the leader had announced before it answered a unit, and to the unit's
// session what its commands did there. number is under which the unit said that this node is subscribed.
func (f *Group) passOnUpTo(number, heard uint64, notes []byte, u *fsm.Unit) {
	if number == 0 && len(notes) == 0 {
		return
	}
	h, t := &f.invalidations, f.fw.opt.Tracker
	h.mu.Lock()
	defer h.mu.Unlock()
	lost := false
	if number != 0 {
		if heard == 0 && h.number == number {
			h.endLocked() // the leader has forgotten this node
		}
		lost = heard == 0 || !h.awaitLocked(number, heard-1)
	}
	tracked := number != 0 && u.Tracked()
	from, begun := uint64(0), false
	at := func(place uint64) {
		if tracked && !lost && begun {
			f.missed(u.Client, from, place)
		}
		from, begun = place, true
	}
	cut := func() { lost = true }
	if err := u.Notify(notes, at, cut); err != nil {
		f.fw.opt.Logger.Error("cannot decode the primary's response to a batch", "error", err)
		lost = true
	}
	if tracked && lost {
		t.Missed(u.Client, 0, nil)
	} else if begun {
		at(h.seen)
	}
}

// missed notifies a client of the changes from one number up to another that came after its read. The caller holds h.mu.
func (f *Group) missed(client int64, from, to uint64) {
	h := &f.invalidations
	if from < h.from {
		f.fw.opt.Tracker.Missed(client, 0, nil)
		return
	}
	i := len(h.recent)
	for i > 0 && h.recent[i-1].at >= from {
		i--
	}
	for ; i < len(h.recent) && h.recent[i].at < to; i++ {
		f.fw.opt.Tracker.Missed(client, h.recent[i].client, h.recent[i].key)
	}
}
