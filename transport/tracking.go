package transport

import (
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/resp"
)

// CLIENT TRACKING: the node remembers which keys its clients have read and notifies
// them, once, when one of them changes; or, in BCAST mode, notifies everybody of
// all keys with a prefix.
//
// A key is entered where its read runs, under the lock of the group, and announced
// when an entry that changes it is applied, before the writer gets its reply. The
// message comes behind the reply to the read: no change can be missed. When the node can't vouch for its keys any
// more (it has lost leadership or slots, has got a snapshot, or a command was about all keys), the message is that
// all keys are invalid.
//
// Source: Redis 7.0 docs, "Client-side caching in Redis".

// tracking is what a session asked for with CLIENT TRACKING. Fixed once made,
// but for what is marked.
type tracking struct {
	id                           int64        // of the session
	out                          *outputQueue // of the session
	bcast, optIn, optOut, noLoop bool
	redirect                     int64       // session that is notified instead; 0: none
	away                         string      // the node of that session, if it is another one
	prefixes                     []string    // of BCAST, sorted; guarded by the tracker's lock
	broken                       atomic.Bool // the other session is gone
	caching                      bool        // CLIENT CACHING came; the session's own
	// emptiedBy is the number of the group's notice for which it was told to forget all keys; 0: there was none, or it has read a key
	// since. Guarded by the tracker's lock.
	emptiedBy uint64
}

// tracker is the tracking table of a node. Safe for concurrent use.
type tracker struct {
	clients  atomic.Int64 // lets everything be skipped while there are none
	starting atomic.Int64 // clients that are about to be entered
	limit    atomic.Int64 // tracking-table-max-keys; 0: none

	mu        sync.Mutex
	tracked   map[int64]*tracking
	keys      map[string]map[int64]struct{} // The IDs of the clients that have read each key.
	items     int                           // The total number of those IDs.
	nameBytes int                           // The total length of the keys.
	prefixes  map[string]*prefix
	lengths   map[int]int       // prefixes by length
	pending   []*prefix         // prefixes with changed keys
	notices   uint64            // How often a shard has invalidated all its keys.
	noticeOf  map[uint32]uint64 // The number of each shard's last such notice.
	lookup    func(id int64) *Session
	send      func(c *tracking, keys []string) // Notifies a session on another node. It must not block.
}

// prefix is a prefix that is tracked in BCAST mode.
type prefix struct {
	clients map[int64]struct{}
	changed map[string]int64 // keys changed by the running entry, and by whom; 0: several or nobody here
}

// start enters a session that tracks, or adds prefixes to what it tracks.
func (t *tracker) start(c *tracking, prefixes []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.tracked == nil {
		t.tracked, t.keys = map[int64]*tracking{}, map[string]map[int64]struct{}{}
		t.prefixes, t.lengths = map[string]*prefix{}, map[int]int{}
		t.noticeOf = map[uint32]uint64{}
	}
	if old := t.tracked[c.id]; old == nil {
		t.clients.Add(1)
	} else {
		c.prefixes = old.prefixes
	}
	t.tracked[c.id] = c
	if c.bcast && len(prefixes) == 0 {
		prefixes = []string{""}
	}
	for _, text := range prefixes {
		p := t.prefixes[text]
		if p == nil {
			p = &prefix{clients: map[int64]struct{}{}}
			t.prefixes[text] = p
			t.lengths[len(text)]++
		}
		if _, twice := p.clients[c.id]; !twice {
			p.clients[c.id] = struct{}{}
			c.prefixes = append(c.prefixes, text)
		}
	}
	slices.Sort(c.prefixes)
}

// stop forgets a session. Keys that it has read are forgotten when they change.
func (t *tracker) stop(c *tracking) {
	t.mu.Lock()
	defer t.mu.Unlock()
	id := c.id
	if t.tracked[id] == nil {
		return
	}
	delete(t.tracked, id)
	t.clients.Add(-1)
	for _, text := range c.prefixes {
		p := t.prefixes[text]
		delete(p.clients, id)
		if len(p.clients) > 0 {
			continue
		}
		delete(t.prefixes, text)
		if t.lengths[len(text)]--; t.lengths[len(text)] == 0 {
			delete(t.lengths, len(text))
		}
	}
	if len(t.tracked) == 0 {
		t.keys, t.items, t.nameBytes = map[string]map[int64]struct{}{}, 0, 0
	}
}

// remember notes that a session reads a key.
func (t *tracker) remember(c *tracking, key []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.tracked[c.id] == nil {
		return // its connection has ended
	}
	who := t.keys[string(key)]
	if who == nil {
		who = map[int64]struct{}{}
		t.keys[string(key)] = who
		t.nameBytes += len(key)
	}
	if _, twice := who[c.id]; !twice {
		who[c.id] = struct{}{}
		t.items++
	}
	t.tracked[c.id].emptiedBy = 0
	// Free more than was added, so that the table shrinks if memory becomes short.
	target := max(headroom.CacheLimit(), t.bytesLocked()-2*(trackedKeyBytes+int64(len(key))))
	for limit := t.limit.Load(); limit > 0 && int64(len(t.keys)) > limit || t.bytesLocked() > target; {
		for victim := range t.keys { // any will do
			t.notifyLocked(victim, -1, false)
			break
		}
	}
}

// trackedKeyBytes estimates the memory of a tracked key without its name, and readerBytes that of each
// client that has read it.
const trackedKeyBytes, readerBytes = 256, 24

func (t *tracker) bytesLocked() int64 {
	return int64(len(t.keys)*trackedKeyBytes + t.nameBytes + t.items*readerBytes)
}

// enforce brings the table below its limit after that was lowered.
func (t *tracker) enforce() {
	t.mu.Lock()
	defer t.mu.Unlock()
	limit := t.limit.Load()
	for victim := range t.keys {
		if limit <= 0 || int64(len(t.keys)) <= limit {
			return
		}
		t.notifyLocked(victim, -1, false)
	}
}

// Changed implements fsm.Tracker.
func (t *tracker) Changed(client int64, key []byte) {
	if t.clients.Load() == 0 {
		return
	}
	defer panics.Exit() // The apply loop calls this, and a rebuild keeps the tracker.
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.keys[string(key)] != nil {
		t.notifyLocked(string(key), max(client, -client), client < 0)
	}
	client = max(client, -client)
	for n := range t.lengths {
		if n > len(key) {
			continue
		}
		p := t.prefixes[string(key[:n])]
		if p == nil {
			continue
		}
		if p.changed == nil {
			p.changed = map[string]int64{}
			t.pending = append(t.pending, p)
		}
		by := client
		if before, twice := p.changed[string(key)]; twice && before != client {
			by = 0
		}
		p.changed[string(key)] = by
	}
}

// notifyLocked notifies all who have read a key that it changed, and forgets that
// they have read it. If the change is only tentative, a writer with NOLOOP keeps tracking the key:
// it gets no message, and its cached value may still be valid.
func (t *tracker) notifyLocked(key string, by int64, tentative bool) {
	who := t.keys[key]
	m := keysMessage([]string{key})
	for id := range who {
		if c := t.tracked[id]; c != nil && !c.bcast && !(c.noLoop && id == by) {
			t.sendLocked(c, m)
		}
	}
	t.items -= len(who)
	t.nameBytes -= len(key)
	delete(t.keys, key)
	if _, read := who[by]; read && tentative && t.tracked[by] != nil && t.tracked[by].noLoop {
		t.keys[key] = map[int64]struct{}{by: {}}
		t.items++
		t.nameBytes += len(key)
	}
}

// Applied implements fsm.Tracker: BCAST mode notifies once for all keys of an entry.
func (t *tracker) Applied() {
	if t.clients.Load() == 0 {
		return
	}
	defer panics.Exit() // As in Changed.
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.pending {
		keys := slices.Sorted(maps.Keys(p.changed))
		all := keysMessage(keys)
		for _, id := range slices.Sorted(maps.Keys(p.clients)) {
			c := t.tracked[id]
			if !c.noLoop {
				t.sendLocked(c, all)
				continue
			}
			others := slices.DeleteFunc(slices.Clone(keys), func(k string) bool { return p.changed[k] == id })
			if len(others) > 0 {
				t.sendLocked(c, keysMessage(others))
			}
		}
		p.changed = nil
	}
	t.pending = t.pending[:0]
}

// Replaced implements fsm.Tracker: nobody may use any key of its cache.
func (t *tracker) Replaced() {
	if t.clients.Load() == 0 {
		return
	}
	defer panics.Exit() // As in Changed.
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forgetAllLocked(0, math.MaxUint64)
}

// replacedIn is Replaced for one group. A client with an empty cache needs no message, but is to get one for each FLUSHALL, as from Redis.
// A group speaks once in each: if it hasn't since the client's last message, this is still the same command.
func (t *tracker) replacedIn(group uint32) {
	if t.clients.Load() == 0 {
		return
	}
	defer panics.Exit() // As in Changed.
	t.mu.Lock()
	defer t.mu.Unlock()
	t.notices++
	t.forgetAllLocked(t.notices, t.noticeOf[group])
	t.noticeOf[group] = t.notices
}

// forgetAllLocked notifies clients that any key may have changed, but for those that a notice later than before has left with an empty
// cache. With BCAST it isn't known whether it still is.
func (t *tracker) forgetAllLocked(notice, before uint64) {
	t.keys, t.items, t.nameBytes = map[string]map[int64]struct{}{}, 0, 0
	m := &invalidation{}
	for _, id := range slices.Sorted(maps.Keys(t.tracked)) {
		if c := t.tracked[id]; c.bcast || c.emptiedBy <= before {
			c.emptiedBy = notice
			t.sendLocked(c, m)
		}
	}
}

// Missed implements fsm.Tracker.
func (t *tracker) Missed(reader, client int64, key []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.tracked[reader]
	switch {
	case c == nil || c.bcast:
	case key == nil:
		t.sendLocked(c, &invalidation{})
	default:
		who := t.keys[string(key)]
		if _, has := who[reader]; !has || c.noLoop && client == -reader { // see notifyLocked
			return
		}
		delete(who, reader)
		if t.items--; len(who) == 0 {
			t.nameBytes -= len(key)
			delete(t.keys, string(key))
		}
		if !c.noLoop || client != reader {
			t.sendLocked(c, keysMessage([]string{string(key)}))
		}
	}
}

// figures returns the numbers of INFO.
func (t *tracker) figures() (keys, items, prefixes int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.keys), t.items, len(t.prefixes)
}

// invalidation is a message about keys, nil for all, in its two forms.
type invalidation struct {
	keys             []string
	direct, redirect *message
}

func keysMessage(keys []string) *invalidation { return &invalidation{keys: keys} }

func (i *invalidation) writeKeys(w *resp.Writer) {
	if i.keys == nil {
		w.Null()
		return
	}
	w.Array(len(i.keys))
	for _, k := range i.keys {
		w.BulkString(k)
	}
}

// own is the message for the session that tracks: RESP2 has none.
func (i *invalidation) own() *message {
	if i.direct == nil {
		i.direct = &message{write: func(w *resp.Writer) {
			if w.Proto >= 3 {
				w.Push(2)
				w.BulkString("invalidate")
				i.writeKeys(w)
			}
		}}
	}
	return i.direct
}

// forOther is the message for another session: in RESP2 one of the channel
// that it subscribes to for this purpose.
func (i *invalidation) forOther() *message {
	if i.redirect == nil {
		i.redirect = &message{write: func(w *resp.Writer) {
			if w.Proto >= 3 {
				w.Push(2)
				w.BulkString("invalidate")
			} else {
				w.Push(3)
				w.BulkString("message")
				w.BulkString("__redis__:invalidate")
			}
			i.writeKeys(w)
		}}
	}
	return i.redirect
}

// sendLocked sends a message to whom a tracking session wants it sent.
func (t *tracker) sendLocked(c *tracking, m *invalidation) {
	if c.redirect == 0 {
		c.out.notify(m.own())
		return
	}
	if c.away != "" {
		t.send(c, m.keys)
		return
	}
	if other := t.lookup(c.redirect); other != nil {
		other.notifyInvalid(m)
	} else {
		c.breakRedirect()
	}
}

// notifyInvalid notifies a session of the keys of another that has asked for it.
func (s *Session) notifyInvalid(m *invalidation) {
	if s.subs.any() {
		s.out.queue.notify(m.forOther())
	} else {
		s.out.queue.notify(m.own())
	}
}

// breakRedirect notes and reports that the session that was to be notified is gone.
func (c *tracking) breakRedirect() {
	c.broken.Store(true)
	c.out.notify(&message{write: func(w *resp.Writer) {
		if w.Proto >= 3 {
			w.Push(2)
			w.BulkString("tracking-redir-broken")
			w.Int(c.redirect)
		}
	}})
}

// Tracker returns what has to be notified of changed keys.
func (s *Server) Tracker() fsm.Tracker { return &s.tracker }

// ReplacedIn is Replaced of the Tracker for one of a server's groups. A command that replaces the keys of all groups is one message to a
// client that reads nothing meanwhile, in whatever order they come.
func (s *Server) ReplacedIn(group uint32) { s.tracker.replacedIn(group) }

// SetTrackingLimit bounds the keys that are remembered for clients that track
// them (tracking-table-max-keys); 0: no bound.
func (s *Server) SetTrackingLimit(keys int64) {
	s.tracker.limit.Store(keys)
	s.tracker.enforce()
}
