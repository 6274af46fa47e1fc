package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// invalidationStream receives a shard's changed keys from its primary, for this node's CLIENT
// TRACKING clients, which cache values and must be told when to drop them. The primary sends
// sequentially numbered messages, called notices (changes.go). After a change of primary, the node
// subscribes again. Whenever notices may have been missed, as then, it invalidates all keys with
// Tracker.Replaced.
//
// The keys of a forwarded read are tracked only once its response arrives, so their invalidations
// may arrive first. The stream therefore retains recent changes, and replays in order those that
// followed the read.
type invalidationStream struct {
	mu        sync.Mutex
	more      sync.Cond // signalled when a notice has come or the stream has ended; its lock is mu
	node      string    // The primary, or "" if there is no subscription.
	number    uint64    // The subscription's random number.
	confirmed bool      // The primary has accepted the subscription.
	// seen is the sequence number of the next expected notice.
	seen     uint64
	recent   []recentChange
	size     int    // Approximate bytes in recent.
	from     uint64 // recent is complete from this sequence number on.
	renewed  time.Time
	state    streamState     // Used only by renewSubscription.
	renewing atomic.Bool     // renewSubscription is running.
	begin    simulated.Mutex // Held during a call of SvcSubscribe. Lock it before mu.
}

type recentChange struct {
	at     uint64 // Sequence number.
	client int64
	key    []byte // nil means all keys.
}

const (
	maxRecent = 1 << 20 // Bytes of recent changes to retain.
	// silentFor is how long renewals may fail before all keys are invalidated.
	silentFor = 2 * time.Second
)

// Subscribe implements transport.Others. It subscribes to the changes of all shards, and keeps the
// subscriptions alive for as long as wanted returns true.
func (s *Servers) Subscribe(wanted func() bool) error {
	fw := s.fw
	fw.mu.Lock()
	subscribed := fw.subscribed
	fw.subscribed = true
	fw.mu.Unlock()
	// Owned by Node. It stops when no client tracks keys, or on shutdown; Close waits.
	if !subscribed && !fw.n.Spawn(func() { fw.keepSubscribed(wanted) }) {
		return store.ErrClosed
	}
	if !fw.n.Several() {
		return nil // All changes are local, so do not wait for a node that is loading.
	}
	for _, f := range fw.groups() {
		if err := f.Subscribe(); err != nil {
			return err
		}
	}
	return nil
}

// Subscribe ensures that this node receives the shard's invalidations, if it has tracking clients.
func (f *Group) Subscribe() error {
	if !f.fw.wantsChanges() {
		return nil
	}
	return f.attempt(dispatch.Loop{}, true, func(*store.Group) error { return nil }, func(to *slots.Node) error { return f.subscribe(to, subscriptionTTL/2) })
}

// keepSubscribed renews the subscriptions at all current primaries until wanted returns false.
// Renewals run concurrently, so that a primary that hangs does not let the others expire.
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
			if h := &f.invalidations; h.renewing.CompareAndSwap(false, true) {
				// Owned by Node. It ends when its requests are answered or time out; Close waits.
				fw.n.Spawn(func() {
					defer h.renewing.Store(false)
					f.renewSubscription(began)
				})
			}
		}
	}
}

// renewSubscription keeps this node subscribed to the shard. began is when keepSubscribed started.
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
		f.fw.opt.Tracker.Replaced() // This node may be partitioned from a working primary.
	}
}

// streamState is the per-shard state of keepSubscribed.
type streamState struct {
	last     time.Time // When the subscription was last known to be valid.
	reported bool      // All keys have been invalidated because silentFor has passed.
}

// subscribe starts or renews the subscription at a node, unless that node confirmed it less than
// age ago. A new subscription invalidates all keys.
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
	err := f.requestSubscription(to)
	if errors.Is(err, errLapsed) {
		return f.requestSubscription(to)
	}
	return err
}

// errLapsed means that the primary had ended a subscription before its renewal. Notices are missing
// and their numbering has restarted, so the subscription needs a new number.
var errLapsed = errors.New("the subscription has lapsed")

// requestSubscription calls SvcSubscribe once. The caller holds f.invalidations.begin.
func (f *Group) requestSubscription(to *slots.Node) error {
	h := &f.invalidations
	h.mu.Lock()
	anew := !h.confirmed || h.node != to.ID
	if anew {
		h.endLocked()
		h.node, h.number = to.ID, rand.Uint64()|1
	}
	number := h.number
	h.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), retryLimit)
	defer cancel()
	started, err := f.call(ctx, to, SvcSubscribe, binary.BigEndian.AppendUint64(nil, number))
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil || h.number != number {
		if h.number == number {
			h.endLocked()
		}
		return store.ErrNotLeader
	}
	if len(started) > 0 && !anew {
		h.endLocked()
		return errLapsed
	}
	h.confirmed, h.renewed = true, time.Now()
	if anew {
		f.fw.opt.Tracker.Replaced()
	}
	return nil
}

func (h *invalidationStream) freshFor(node string, age time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.confirmed && h.node == node && time.Since(h.renewed) < age
}

func (h *invalidationStream) end() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.endLocked()
}

func (h *invalidationStream) endLocked() {
	h.node, h.number, h.confirmed, h.seen, h.from = "", 0, false, 0, 0
	h.recent, h.size = nil, 0
	h.more.Broadcast()
}

// numberFor returns the number of the subscription at a node, or 0 if there is none.
func (h *invalidationStream) numberFor(node string) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.node != node {
		return 0
	}
	return h.number
}

// awaitLocked waits until count notices of the subscription have arrived, and reports whether they
// have. On a timeout, it ends the subscription. The caller holds h.mu.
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

// serveChanged implements SvcChanged. It runs on the connection's reader goroutine, which keeps the
// notices in order. A gap in the sequence invalidates all keys.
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
	next, err := f.deliverNotices(at, req[16:])
	if err != nil {
		f.fw.opt.Logger.Error("cannot decode another node's list of changed keys", "node", from, "error", err)
		f.fw.opt.Tracker.Replaced()
		h.endLocked()
		return dst
	}
	h.seen = max(h.seen, next)
	h.more.Broadcast()
	if d := f.fw.opt.Delivery; d != nil && d.Pending() {
		// Messages for clients of other nodes are still in transit, as with CLIENT TRACKING
		// REDIRECT. This byte asks the primary to wait for them with SvcDelivered.
		return append(dst, 1)
	}
	return dst
}

var errChange = errors.New("malformed change")

// deliverNotices passes encoded notices to local clients. at is the sequence number of the first.
// It returns the number that follows the last.
func (f *Group) deliverNotices(at uint64, list []byte) (uint64, error) {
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
		case noticeApplied: // The end of a log entry's changes.
			t.Applied()
		case noticeReplaced: // Any key of the shard may have changed.
			f.replaced()
			h.keep(recentChange{at: at})
		case noticeFound: // A blocked command from this node has been served.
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

// keep retains a change for reads whose responses have not arrived yet.
func (h *invalidationStream) keep(c recentChange) {
	h.recent = append(h.recent, c)
	h.size += len(c.key) + 64
	for h.size > knob.RecentChanges.Of(maxRecent) && len(h.recent) > 1 {
		h.size -= len(h.recent[0].key) + 64
		h.from = h.recent[0].at + 1
		h.recent = h.recent[1:]
	}
}

// deliverUpTo brings a client's tracking up to date before it gets the replies to u, a batch of
// commands that this node has forwarded to the primary. number is the subscription with which u was
// sent, or 0. The other arguments come from the primary's response:
//
//   - noticeMark is 1 plus the number of notices that precede the response, or 0 if the primary
//     does not have the subscription. deliverUpTo first waits for those notices.
//   - notes records the batch's reads, each with its place in the sequence of notices (see
//     fsm.Notification). deliverUpTo replays them, so that the session tracks their keys.
//
// If notices or notes were lost, it invalidates the client's whole cache.
func (f *Group) deliverUpTo(number, noticeMark uint64, notes []byte, u *fsm.Unit) {
	if number == 0 && len(notes) == 0 {
		return
	}
	h, t := &f.invalidations, f.fw.opt.Tracker
	h.mu.Lock()
	defer h.mu.Unlock()
	lost := false
	if number != 0 {
		if noticeMark == 0 && h.number == number {
			h.endLocked() // The primary has dropped the subscription.
		}
		lost = noticeMark == 0 || !h.awaitLocked(number, noticeMark-1)
	}
	tracked := number != 0 && u.Tracked()
	from, begun := uint64(0), false
	// Notify calls at before each read. It replays the changes between the previous read and this
	// one, so that the client's reads and invalidations keep the order that they had at the
	// primary.
	at := func(place uint64) {
		if tracked && !lost && begun {
			f.missed(u.Client, from, place)
		}
		from, begun = place, true
	}
	cut := func() { lost = true } // The primary has truncated the notes.
	if err := u.Notify(notes, at, cut); err != nil {
		f.fw.opt.Logger.Error("cannot decode the primary's response to a batch", "error", err)
		lost = true
	}
	if tracked && lost {
		t.Missed(u.Client, 0, nil)
	} else if begun {
		at(h.seen) // The changes since the last read.
	}
}

// missed replays the changes with sequence numbers in [from, to) for a client whose read preceded
// them. The caller holds f.invalidations.mu.
func (f *Group) missed(client int64, from, to uint64) {
	h := &f.invalidations
	if from < h.from {
		f.fw.opt.Tracker.Missed(client, 0, nil) // Some are no longer retained: invalidate all keys.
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
