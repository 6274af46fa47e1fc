package migration

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/nodeerr"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// In a migration step, a shard's leader moves a set of slots and their keys to another shard
// (slots/shift.go describes the protocol). It copies the keys while clients use them, and then
// recopies changed keys until few remain. Client commands wait only for the handover: the source
// seals the slots (stops serving them) with an entry in its log, it sends the last keys, the slot
// map records the new owner, and the target takes ownership in its log. A slot is never served by
// two shards, so clients see MOVED but never ASK.
//
// Each attempt has an ID, called a ticket, by which the target tells its chunks of keys from those
// of other attempts.

const (
	pieceBytes  = 256 << 10       // Chunk size. Each chunk delays the target's clients.
	fewKeys     = 32              // Changed keys that may be left for the handover.
	fewBytes    = 256 << 10       // Changed bytes that may be left for the handover.
	copyRounds  = 20              // Rounds of recopying before the handover starts anyway.
	holdFor     = 2 * time.Second // Timeout of the handover, during which commands wait.
	purgeAtOnce = 500             // Keys of an aborted attempt that one entry deletes.
	// Time for the target to delete the leftovers of an aborted attempt.
	takeFor = time.Minute
	sendFor = 10 * time.Second // Base timeout for sending a chunk.
	slowest = 4 << 20          // Chunk bytes that add a second to that timeout.

	largestPiece = 2 << 20  // Largest buffer that is reused.
	hotTogether  = 8 << 20  // Bytes of large, frequently changing keys that may delay other slots.
	hotRate      = 16 << 20 // Bytes of such keys that add a second to holdFor.
)

// errHasKeys means that slots which were expected to be empty have keys.
var errHasKeys = errors.New("the slots have keys")

// ActiveSteps tracks the running migration steps, and allows one per source shard. The zero value
// is ready to use.
type ActiveSteps struct {
	tries atomic.Uint32 // Numbers the attempts of all shards.
	held  atomic.Pointer[[]*handOver]

	mu  sync.Mutex
	now map[uint32]bool
}

// Busy reports whether a shard is running a migration step.
func (s *ActiveSteps) Busy(group uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now[group]
}

// handOver is a set of slots whose new owner is about to serve them.
type handOver struct {
	slots fsm.SlotSet
	done  chan struct{}
}

// hold makes AwaitHandOver block for the slots until release is called.
func (s *ActiveSteps) hold(set *fsm.SlotSet) (release func()) {
	h := &handOver{slots: *set, done: make(chan struct{})}
	change := func(with bool) {
		s.mu.Lock()
		defer s.mu.Unlock()
		var now []*handOver
		if old := s.held.Load(); old != nil {
			now = slices.DeleteFunc(slices.Clone(*old), func(o *handOver) bool { return o == h })
		}
		if with {
			now = append(now, h)
		}
		if s.held.Store(&now); len(now) == 0 {
			s.held.Store(nil)
		}
	}
	change(true)
	return func() {
		change(false)
		close(h.done)
	}
}

// AwaitHandOver waits until the new owner serves a slot that is leaving this node. This node may
// learn of the change first, and the new owner would redirect clients back.
func (s *ActiveSteps) AwaitHandOver(slot int, stop <-chan struct{}) {
	held := s.held.Load()
	if held == nil {
		return
	}
	for _, h := range *held {
		if h.slots.Has(uint16(slot)) {
			select {
			case <-h.done:
			case <-stop:
			}
		}
	}
}

func (s *ActiveSteps) begin(group uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.now[group] {
		return false
	}
	if s.now == nil {
		s.now = map[uint32]bool{}
	}
	s.now[group] = true
	return true
}

func (s *ActiveSteps) end(group uint32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.now, group)
}

// migrationStep is one attempt to move slots out of a shard that this node leads.
type migrationStep struct {
	of     *Moves
	g      *store.Group
	from   uint32
	to     uint32 // Zero unassigns the slots.
	set    fsm.SlotSet
	ranges []slots.Range
	move   string // The migration ID, or "" if the slots are empty or being unassigned.
	empty  bool   // The slots must be empty, because no keys are sent.
	// Receives the bytes sent, may block, and reports whether to continue. It may be nil.
	pace    func(int) bool
	pacer   store.Pacer
	out     *fsm.Outgoing
	ticket  string
	pieces  uint64 // Chunks sent.
	carries bool   // Whether there are keys to send.
	buffer  []byte
	codes   []string // The function libraries that were sent to the target.

	keys  int64 // Keys sent.
	bytes int64
	held  time.Duration // How long clients were blocked.
}

// turnFor is how long a step waits for another step of the same shard.
const turnFor = time.Second

// run moves the slots. After an error, the source serves them again as soon as it is certain that
// it still owns them.
func (s *migrationStep) run(ctx context.Context) error {
	mvs := s.of
	// A new leader briefly reserves its shard to reconcile slot ownership.
	turn, cancel := context.WithTimeout(ctx, turnFor)
	ours := core.Poll(turn, func() bool { return mvs.steps.begin(s.from) })
	if cancel(); !ours {
		return errors.New("TRYAGAIN other slots of the shard are being moved")
	}
	defer mvs.steps.end(s.from)
	// Resolve any seal that an earlier attempt has left, so that the shard serves its slots.
	if err := mvs.settle(ctx, s.g, s.from); err != nil {
		return err
	}
	// An atomic restore would have to start again if slots moved while it runs.
	if restoring, _ := s.g.Restoring(); restoring {
		return errors.New("TRYAGAIN a restore is in progress")
	}
	if err := s.name(); err != nil {
		return err
	}
	s.out = s.g.BeginOutgoing(&s.set)
	s.out.InParts = mvs.n.Map().Level.Has(rules.MovesInParts)
	defer func() { s.g.EndOutgoing(s.out) }()
	if err := s.begin(ctx); err != nil {
		return err
	}
	if s.carries {
		if err := s.copy(ctx); err != nil {
			return err
		}
	}
	hotBytes := s.leaveHot()
	if err := s.sendScripts(ctx); err != nil {
		return err
	}
	// A shard without slots can be removed, so it must deliver the changes that it has recorded for
	// change captures (CHANGES) before it gives up its last ones. Wait for that once before holding
	// clients, in case delivery is stalled, and again afterwards for the latest changes.
	if err := s.drainOutboxes(ctx); err != nil {
		return err
	}
	began := time.Now()
	open, err := s.g.Hold(ctx, s.g.DrainTimeout(), &s.set)
	if err != nil {
		return fmt.Errorf("TRYAGAIN commands for the slots are taking too long: %w", err)
	}
	release := mvs.steps.hold(&s.set)
	defer func() {
		open()
		release()
		s.held = time.Since(began)
	}()
	if err := s.drainOutboxes(ctx); err != nil {
		return err
	}
	hold, cancel := context.WithTimeout(ctx, mvs.n.Allowing(holdFor+time.Duration(hotBytes/hotRate)*time.Second))
	defer cancel()
	if err = s.handOver(hold); err == nil {
		return nil
	}
	// The change of owner may have been committed despite the error. settle finds that out from the
	// control group, and unseals the slots.
	back, cancel := context.WithTimeout(context.Background(), mvs.n.Allowing(holdFor))
	defer cancel()
	if unsettled := mvs.settle(back, s.g, s.from); unsettled != nil {
		mvs.n.Log.Warn("some slots are unavailable until the control group responds", "group", s.from, "reason", unsettled)
	}
	return err
}

// leaveHot excludes slots whose large keys change too often to be copied in the background, so that
// they do not delay the other slots. If only such slots remain, it keeps one. It returns the bytes
// of such keys that the handover must still copy.
func (s *migrationStep) leaveHot() (bytes int) {
	s.g.View(func(*fsm.Machine) {
		var hot fsm.SlotSet
		if hot, bytes = s.out.Hot(); bytes <= knob.HotBytes.Of(hotTogether) {
			return
		}
		rest := slots.RangesWhere(func(slot int) bool { return s.set.Has(uint16(slot)) && !hot.Has(uint16(slot)) })
		if rest == nil {
			first := slots.RangesWhere(func(slot int) bool { return hot.Has(uint16(slot)) })[0].First
			rest = []slots.Range{{First: first, Last: first}}
			hot.Remove(uint16(first))
		}
		s.out.Leave(&hot)
		s.set, s.ranges = setOf(rest), rest
		_, bytes = s.out.Hot()
	})
	return bytes
}

// name creates the attempt's ticket. It fails unless the shard serves all of the slots.
func (s *migrationStep) name() error {
	term := s.g.Serving()
	if term == 0 {
		return fmt.Errorf("%w %d", nodeerr.ErrNotGroupLeader, s.from)
	}
	served, epoch := true, uint64(0)
	s.g.View(func(m *fsm.Machine) {
		var have *fsm.SlotSet
		have, epoch = m.Owned()
		for i := range s.set {
			served = served && s.set[i]&^have[i] == 0
		}
	})
	if !served {
		return fmt.Errorf("shard %d does not serve all of these slots", s.from)
	}
	move := s.move
	if move == "" {
		move = noMove
	}
	s.ticket = fsm.Ticket(move, s.from, epoch, term, s.of.steps.tries.Add(1))
	return nil
}

// needsMove reports whether a slot has data that must not be left behind when it goes to the shard
// to. That includes hidden keys, such as the last fencing token of the slot's leases. If to is 0,
// the slot is only being unassigned, and that token and the catalog of indexes and captures do not
// count.
func needsMove(m *fsm.Machine, slot uint16, to uint32) bool {
	if to == 0 {
		return m.Transfer.Occupied(slot)
	}
	return m.Keyspace().HeldInSlot(slot) > 0
}

// noMove replaces the migration ID in tickets for empty slots.
const noMove = "-"

// begin asks the target's leader to prepare for the slots.
func (s *migrationStep) begin(ctx context.Context) error {
	req := takeRequest{Group: s.to, Ticket: s.ticket, Slots: s.ranges}
	s.g.View(func(m *fsm.Machine) {
		s.carries = s.to != 0 && m.Transfer.KeysIn(&s.set) > 0
		req.Libraries, req.Restored = m.Transfer.Libraries(), m.Staging().Restored()
	})
	s.codes = req.Libraries
	if s.carries && s.move == "" {
		return errHasKeys
	}
	if s.to == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, takeFor)
	defer cancel()
	return s.of.leaders.CallLeader(ctx, s.to, core.SvcTake, req, nil)
}

// copy sends all keys, and then resends changed keys until few remain.
func (s *migrationStep) copy(ctx context.Context) error {
	s.pacer = s.g.NewPacer()
	for more := true; more; {
		var err error
		if more, err = s.sendAndRest(ctx, s.out.Next); err != nil {
			return err
		}
	}
	pace := s.pace
	if pace != nil {
		// Lift the rate limit, or keys could change faster than they are sent.
		s.pace = func(int) bool { return pace(0) }
	}
	for range knob.CopyRounds.Of(copyRounds) {
		dirty := 0
		s.g.View(func(*fsm.Machine) { dirty = s.out.Dirty() })
		if dirty == 0 {
			return nil
		}
		keys, bytes := s.keys, s.bytes
		for more := true; more && s.keys-keys < int64(dirty); {
			var err error
			if more, err = s.sendAndRest(ctx, s.out.Again); err != nil {
				return err
			}
		}
		if dirty <= knob.HandoverKeys.Of(fewKeys) && s.bytes-bytes <= knob.HandoverBytes.Of64(fewBytes) {
			return nil
		}
	}
	return nil
}

// sendScripts sends the script cache if the shard is giving away its last slots, or the target is
// getting its first. In cluster mode, clients load scripts at each primary themselves.
func (s *migrationStep) sendScripts(ctx context.Context) (err error) {
	if s.to == 0 || s.of.n.ClusterMode() || !s.of.n.Map().Level.Has(rules.ScriptsMove) {
		return nil
	}
	more, first := false, !slices.Contains(s.of.n.Map().Slots[:], s.to)
	s.g.View(func(m *fsm.Machine) {
		count, _ := m.Scripting.Scripts()
		more = count > 0 && (first || s.out.TakesLastSlots())
	})
	for more && err == nil {
		more, err = s.send(ctx, s.out.NextScripts)
	}
	return err
}

// sendAndRest sends a chunk, and then gives way to clients.
func (s *migrationStep) sendAndRest(ctx context.Context, next func([]byte, int) ([]byte, int, bool, error)) (more bool, err error) {
	if more, err = s.send(ctx, next); more {
		s.pacer.Rest()
	}
	return more, err
}

// send sends one chunk, which may have no keys. Each chunk also carries the source shard's time, so
// that a key which has expired here cannot reappear at a target whose clock is behind.
func (s *migrationStep) send(ctx context.Context, next func([]byte, int) ([]byte, int, bool, error)) (more bool, err error) {
	b := appendIntoHead(s.buffer[:0], s.to, s.ticket, s.pieces+1)
	head, keys := len(b), 0
	s.g.View(func(m *fsm.Machine) {
		b, keys, more, err = next(b, head+knob.MigrationChunk.Of(pieceBytes))
		binary.BigEndian.PutUint64(b[intoTime:], uint64(m.Now()))
	})
	if s.buffer = b; err != nil {
		return more, err
	}
	if cap(b) > knob.KeptBuffer.Of(largestPiece) {
		s.buffer = nil // Later chunks are unlikely to be as large.
	}
	ctx, cancel := s.of.n.TransferContext(ctx, sendFor+time.Duration(len(b)/slowest)*time.Second)
	defer cancel()
	// A chunk this large has a single key.
	if _, err := s.of.leaders.SendToLeader(ctx, s.to, core.SvcInto, b); core.MatchesAny(err, store.ErrTooLarge) {
		return false, s.tooLarge((len(b)-head)/1e6, err)
	} else if err != nil {
		return false, fmt.Errorf("send keys to shard %d: %w", s.to, err)
	}
	s.pieces++
	s.keys, s.bytes = s.keys+int64(keys), s.bytes+int64(len(b)-head)
	if s.pace != nil && !s.pace(len(b)-head) {
		return false, errMoveEnded
	}
	return more, nil
}

// tooLarge returns the error for a key that is too large to move.
func (s *migrationStep) tooLarge(megabytes int, err error) error {
	what, needed := "an element", ""
	if !s.out.InParts {
		what, needed = "a key", " Larger keys need feature level "+strconv.Itoa(int(rules.MovesInParts))+", which a server reaches when all nodes support it."
	}
	return &tooLargeError{fmt.Sprintf("%s of about %d MB cannot be moved because it exceeds 128 MiB. Find "+
		`the key with "redis-cli --memkeys", and delete or split it.%s`,
		what, megabytes, needed), err}
}

// tooLargeError explains to the user why a key cannot move, and hides the text of the internal
// error.
type tooLargeError struct {
	text string
	of   error
}

func (e *tooLargeError) Error() string { return e.text }
func (e *tooLargeError) Unwrap() error { return e.of }

// handOver transfers ownership while client commands are held.
func (s *migrationStep) handOver(ctx context.Context) error {
	mvs := s.of
	mg := mvs.n.Map().Groups[s.from]
	if mg == nil {
		return fmt.Errorf("shard %d no longer exists", s.from)
	}
	// The map accepts the change of owner only while the shard's guard, a counter, still has this
	// value. A leader that cancels the handover increments it before it lifts the seal. If the
	// guard were read after sealing, a canceled handover could see the new value and still commit.
	guard := mg.Guard
	if err := s.g.Propose(&fsm.Unit{Ops: fsm.Seal(&s.set)}); err != nil {
		return err
	}
	s.pace = nil
	s.out.Seal()
	left, sealed, same := 0, uint64(0), false
	s.g.View(func(m *fsm.Machine) {
		same = mvs.n.ClusterMode() || slices.Equal(s.codes, m.Transfer.Libraries())
		for slot := range uint16(hashslot.Count) {
			if s.set.Has(slot) && needsMove(m, slot, s.to) {
				left += m.Keyspace().HeldInSlot(slot)
			}
		}
		_, sealed = m.Transfer.Sealed()
	})
	if !same && s.to != 0 {
		return errors.New("functions changed during the move: the target shard may not have them")
	}
	if s.move == "" && (s.empty || s.to != 0) && left > 0 {
		return errHasKeys // A client has just written them.
	}
	// Send the scripts that were cached since the first call.
	if err := s.sendScripts(ctx); err != nil {
		return err
	}
	// Send the last chunk even if it is empty. By accepting it, the target confirms that it has all
	// earlier chunks, and that no attempt by an intervening leader has replaced them.
	for more := s.to != 0; more; {
		var err error
		if more, err = s.send(ctx, s.out.Again); err == nil && more {
			err = ctx.Err()
		}
		if err != nil {
			return err
		}
	}
	change := slots.Change{Shift: &slots.Shift{Slots: s.ranges, From: s.from, Guard: guard, To: s.to, Move: s.move, Keys: s.keys, Bytes: s.bytes, At: time.Now().UnixMilli()}}
	epoch, err := mvs.n.ProposeEpoch(ctx, change)
	if err != nil {
		return err
	}
	// The move is now committed, and each shard would eventually learn that from the map. Update
	// both at once, because clients are waiting.
	lifted := make(chan struct{})
	go func() { // Awaited below.
		defer close(lifted)
		if !mvs.knows(ctx, epoch) {
			return
		}
		if err := mvs.own(s.g, s.from, sealed); err != nil {
			mvs.n.Log.Debug("the source shard has not unsealed the migrated slots yet", "group", s.from, "error", err)
		}
	}()
	if s.to != 0 {
		if err := mvs.leaders.CallLeader(ctx, s.to, core.SvcOwn, ownRequest{s.to, s.ranges, epoch}, nil); err != nil {
			mvs.n.Log.Debug("the new owner of the slots has not confirmed that it serves them", "group", s.to, "error", err)
		}
	}
	<-lifted
	return nil
}

// knows waits until the local slot map has reached an epoch.
func (mvs *Moves) knows(ctx context.Context, epoch uint64) bool {
	return core.PollFast(ctx, func() bool { return mvs.n.Map().Epoch >= epoch })
}
