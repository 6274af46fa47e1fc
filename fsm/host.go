package fsm

import (
	"bytes"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file connects the command handlers in fsm/commands to a shard's state machine. A handler
// accesses the keyspace directly, but comes here for expiry, events, blocking, ACL checks and
// replication to other regions. A frame is the machine's state for one running command.
// KeyLoans.step holds the keys that other shards have transferred to a running cross-shard
// transaction, and the feed collects the effects of writes as commands.
//
// Not all commands come from clients. Machine.following is the external server that the shard
// replicates, if any. streaming is set while commands from that server or from another region run,
// and foreign while another server's append-only file is replayed. A scratch machine is not a
// shard: it holds copies of the values for one cross-shard read.

// callHost implements call.Host, which documents the methods. It is all that a handler can reach of
// the machine.
type callHost struct{ f *frame }

var _ call.ExtendedHost = callHost{}

func (h callHost) Shard() call.Shard {
	m := h.f.m
	// Sketches, such as Bloom filters, use either Redis's hash function or Quorate's earlier one.
	// Commands that are repeated from elsewhere must create them with the same hash as at their
	// source. Other regions may be at a lower feature level, so their commands (streaming, but not
	// following) always use the earlier hash. See hash.go in package sketchcmd.
	s := call.Shard{
		Databases: m.Databases.number(), Cluster: m.slotted, Replaying: m.Scripting.verbatim(), Stats: m.Stats,
		Partial:     m.owned != nil && !m.owned.All(),
		EarlierHash: m.earlierHash || m.foreign != nil && m.foreign.EarlierHash || m.streaming && m.following == nil,
	}
	if m.foreign != nil {
		s.ReplayTime = m.foreign.now
	}
	return s
}

func (h callHost) Regions() call.Regions { return callRegions{h.f.m} }

// KeepsExpired is true for the commands of a followed server, which sends a DEL when a key expires.
// It is also true for migrating keys, which expire once this shard serves them. Below
// rules.OwnerExpires, the latter applies only if there are regions.
func (h callHost) KeepsExpired() bool {
	m := h.f.m
	return m.streaming || m.Transfer.bringing && (m.region.state.Has() || m.runs.Has(rules.OwnerExpires))
}

// SawExpired marks a read that has hidden expired data as aged, if the log's time (Machine.now) has
// not reached the expiry yet. The read then runs again after the time is committed, because a later
// primary with a slower clock could show the data again. With sweep, that happens for a committed
// expiry too, so that the new entry deletes expired keys.
func (h callHost) SawExpired(at int64) {
	if f := h.f; at > f.m.now || f.sweep {
		f.aged = true
	}
}

func (h callHost) Expire(db int, slot uint16, key []byte, e *keyspace.Entry) *keyspace.Entry {
	m := h.f.m
	if at := e.ExpireAt(); at != 0 && h.f.Passed(at) {
		m.expire(db, slot, key)
		return nil
	}
	m.expireFields(db, slot, e, e.Hash().Len())
	return m.ks.DB(db).Find(slot, key)
}

// Changed passes an ordinary change to Machine.modified. The other kinds, such as a change to a
// consumer group, are quiet: WATCH and client-side caches ignore them. They must still reach the
// mechanisms that copy the key, and most also count for the replicas' digest (mix) and invalidate
// cross-shard reads of the key (touchLooks).
func (h callHost) Changed(db int, key []byte, change call.Change) {
	m := h.f.m
	switch change {
	case call.ValueChange:
		m.modified(db, key)
		return
	case call.WakingChange:
		m.Waiting.touch(db, key)
		fallthrough
	case call.QuietChange:
		m.mix(key)
		m.changed++
		m.Waiting.watches.touchLooks(db, key, change == call.WakingChange)
	}
	// If a cross-shard transaction has only a part of the value, the key's shard may have to repeat
	// the change. If the key is this shard's own, the feed needs its new value.
	m.KeyLoans.step.noteQuiet(db, key)
	if b := m.KeyLoans.step; b != nil && b.noting && !b.has(db, key) && m.runs.Has(rules.QuietEffects) {
		b.noted = append(b.noted, watchedKey{db, string(key)}) // See runMixed.
	}
	m.Transfer.copyAgain(db, key)
}

func (h callHost) AddChanges(n int) int64 {
	h.f.m.changed += int64(n)
	return h.f.m.changed
}

func (h callHost) Missed(key []byte) {
	// A read runs again if it has seen an expiry that is not committed yet (aged), or lacks keys of
	// other shards. It raises the event then.
	if f := h.f; !f.aged && !f.wanted.any() && listened(f.m) && (f.m.scratch == nil || f.attempt != nil) {
		outletOf(f.m).event(f.holder(), 'm', "keymiss", f.DB, key)
	}
}

func (h callHost) Notify(class byte, event string, db int, key []byte) {
	if class == 'n' {
		h.f.m.Leases().created(db, key)
	}
	h.f.m.notify(class, event, db, key)
}

func (h callHost) Propagating() bool { return h.f.m.feed != nil }

func (h callHost) Propagate(args [][]byte) { h.f.m.feed.add(h.f.DB, args...) }

func (h callHost) Blocking() (may, retried bool) {
	w := h.f.waiter
	return w != nil, w != nil && w.set != nil
}

func (h callHost) Block(w Wait) { h.f.wants = &w }

func (h callHost) Visible(e *keyspace.Entry) bool { return h.f.m.Transfer.shows(e) }

func (h callHost) Transferred(key []byte) bool { return h.f.m.KeyLoans.step.has(h.f.DB, key) }

func (h callHost) IsCapture(key []byte) bool { return h.f.m.Captures().StreamAt(h.f.DB, key) != nil }

func (h callHost) Reserve(bytes int64) bool { return h.f.m.mayReserve(bytes) }

func (h callHost) Lagging() bool {
	m := h.f.m
	return h.f.lagging || m.region.state.IsCopy() || m.scratch != nil && m.scratch.secondary
}

func (h callHost) MayReadAllKeys() bool {
	f := h.f
	if f.as == nil {
		return true
	}
	spec := f.m.commands.Find(f.Args)
	return spec != nil && f.m.rulesOf(f.as).ReadsAllKeys(spec, f.Args, f.DB)
}

func (h callHost) MayReadKey(key string) bool {
	f := h.f
	if f.as == nil {
		return true
	}
	spec := f.m.commands.Find(f.Args)
	return spec != nil && f.m.rulesOf(f.as).ReadsKey(spec, f.Args, f.DB, []byte(key))
}

func (h callHost) LogDeniedKey(key string) {
	if as := h.f.as; as != nil && as.Denied != nil {
		as.Denied(security.Key, key)
	}
}

// KeyRequester returns the function with which a command asks for a key that its arguments do not
// name, or nil if all keys are available. A key that is locked or in another shard is added to the
// wanted keys, and the machine then discards this run and repeats it with them. The function
// returns false if the command cannot request the key. A dry run, which only finds out which keys a
// script uses, fetches the key at once.
func (h callHost) KeyRequester(logged bool) func(key []byte) bool {
	m, db := h.f.m, h.f.DB
	if d := m.Scripting.dryRun; d != nil {
		return func(key []byte) bool { return d.fetch(m, db, key, false) }
	}
	if m.owned == nil && m.scratch == nil && !m.KeyLoans.busy() {
		return nil
	}
	wanted := lacking(h.f, logged)
	return func(key []byte) bool {
		switch {
		case m.KeyLoans.here(db, key, false):
		case wanted != nil && len(wanted.keys) <= maxWanted && h.mayRequest(wanted, key):
			wanted.add(db, bytes.Clone(key), Use{})
		default:
			return false
		}
		return true
	}
}

// mayRequest reports whether there is memory for requesting another key. If not, the next attempt gets
// the keys so far, and its node refuses it if it lacks the memory for them.
func (h callHost) mayRequest(w *wantedKeys, key []byte) bool {
	const unchecked, perKey, nameCopies = 1 << 20, 256, 4
	if w.bytes += perKey + nameCopies*int64(len(key)); w.bytes > max(w.granted, unchecked) && len(w.keys) > 0 {
		if !h.MayHold(2*w.bytes, 2*w.bytes) {
			return false
		}
		w.granted = 2 * w.bytes
	}
	return true
}

// callRegions implements call.Regions.
type callRegions struct{ m *Machine }

func (r callRegions) Configured() bool { return r.m.region.state != nil }

func (r callRegions) ActiveActive() bool { return r.m.region.state.Merges() && !r.m.streaming }

func (r callRegions) Number() int { return int(r.m.region.state.Life.Region()) }

func (r callRegions) Shares(key []byte) bool { return Region(r).shares(key) }

func (r callRegions) WritesAlone(key []byte) bool {
	return !r.ActiveActive() || r.m.region.state.Homes.writer(key) == ThisRegion
}

// ClaimMutations reports whether the handler must describe its changes with Record. In an
// active-active database, each write yields mutation records, which list the elements that it has
// changed, so that regions can merge concurrent writes. They are normally derived from the
// command's effects, and setting said turns that off for this command.
func (r callRegions) ClaimMutations() bool {
	if !r.ActiveActive() {
		return false
	}
	r.m.region.said = true
	return true
}

// Record keeps a mutation record until the end of the entry, if this shard timestamps the key's
// changes for other regions (stamps). It also keeps that of a transferred key, which returns to its
// shard with the record. If writes is false, the record may result in no change.
func (r callRegions) Record(db int, key, record []byte, writes bool) {
	slot, e := hashslot.Of(key), &r.m.region.effects
	if borrowed := r.m.KeyLoans.step.has(db, key); borrowed || Region(r).stamps(db, slot, key) {
		from := len(e.text)
		e.text = append(e.text, record...)
		e.all = append(e.all, slotEffect{slot: slot, from: from, to: len(e.text), borrowed: borrowed, looks: !writes})
	}
}
