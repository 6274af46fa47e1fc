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
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// The leader of a group gives slots of it to another group, keys and all (slots/shift.go has the protocol). The keys are copied
// while clients go on using them, and those that have changed again, until few are left. For the rest clients' commands wait:
// for the seal in this group's log, the last keys, the change of the map, and the first entry by which the other group serves the
// slots. So a client hears nothing but MOVED, and never ASK: no slot is ever in two places.

const (
	pieceBytes   = 64 << 10               // of keys that are sent together: the other group's clients wait for each piece
	fewKeys      = 32                     // changed ones for which clients may wait
	fewBytes     = 256 << 10              // and so many bytes of them
	copyRounds   = 20                     // times that changed keys are copied before clients have to wait for more
	holdFor      = 2 * time.Second        // at the most, commands for slots on their way wait
	DrainTimeout = 100 * time.Millisecond // for those that came before
	purgeAtOnce  = 500                    // keys that an entry deletes
	takeFor      = time.Minute            // the other group deletes what an attempt that was broken off has left
	sendFor      = 10 * time.Second       // a piece is tried to be sent, and longer if it is large,
	slowest      = 4 << 20                // by so many bytes a second

	largestPiece = 2 << 20  // for which memory is kept
	hotTogether  = 8 << 20  // bytes of large keys that change all the time for which clients of other slots may wait, too
	hotRate      = 16 << 20 // bytes of them for which clients wait a second longer at the most
)

// errHasKeys says that slots were to be given away without their keys, and have some.
var errHasKeys = errors.New("the slots have keys")

// ActiveSteps keeps a group from giving slots away twice at a time.
type ActiveSteps struct {
	tries atomic.Uint32 // to move slots, of all groups
	held  atomic.Pointer[[]*handOver]

	mu  sync.Mutex
	now map[uint32]bool
}

// Busy reports whether slots of a group are on their way at this moment.
func (s *ActiveSteps) Busy(group uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.now[group]
}

// handOver is slots whose new owner is about to serve them.
type handOver struct {
	slots fsm.SlotSet
	done  chan struct{}
}

// hold has awaitHandOver wait for slots until release is called.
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

// AwaitHandOver waits until the new owner of a slot that leaves this node serves it. This node may know of the change first, and
// the other one would send clients back.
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

// migrationStep is slots on their way from a group that this node leads: one attempt.
type migrationStep struct {
	of      *Moves
	g       *store.Group
	from    uint32
	to      uint32 // 0: nobody
	set     fsm.SlotSet
	ranges  []slots.Range
	move    string         // of which this is a part; "": the slots have no keys, or nobody gets them
	empty   bool           // they may have no keys, as none will be sent
	pace    func(int) bool // gets the bytes that were sent, may wait, and reports whether to go on; may be nil
	out     *fsm.Outgoing
	ticket  string
	pieces  uint64 // that were sent
	carries bool   // the slots have keys, which the other group gets
	buffer  []byte
	codes   []string // of function libraries, which the other group has

	keys  int64 // sent so far
	bytes int64
	held  time.Duration // clients have waited
}

// turnFor is for how long slots wait for others of their group.
const turnFor = time.Second

// run gives the slots away. After an error this group serves them, or will as soon as that is certain.
func (s *migrationStep) run(ctx context.Context) error {
	mvs := s.of
	// A new leader settles what its group serves, which takes a moment.
	turn, cancel := context.WithTimeout(ctx, turnFor)
	ours := core.Poll(turn, func() bool { return mvs.steps.begin(s.from) })
	if cancel(); !ours {
		return errors.New("TRYAGAIN other slots of the shard are being moved")
	}
	defer mvs.steps.end(s.from)
	if err := mvs.settle(ctx, s.g, s.from); err != nil {
		return err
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
	began := time.Now()
	open, err := s.g.Hold(ctx, DrainTimeout, &s.set)
	if err != nil {
		return fmt.Errorf("TRYAGAIN commands for the slots are taking too long: %w", err)
	}
	release := mvs.steps.hold(&s.set)
	defer func() {
		open()
		release()
		s.held = time.Since(began)
	}()
	hold, cancel := context.WithTimeout(ctx, holdFor+time.Duration(hotBytes/hotRate)*time.Second)
	defer cancel()
	if err = s.handOver(hold); err == nil {
		return nil
	}
	back, cancel := context.WithTimeout(context.Background(), holdFor)
	defer cancel()
	if unsettled := mvs.settle(back, s.g, s.from); unsettled != nil {
		mvs.n.Log.Warn("some slots are unavailable until the control group responds", "group", s.from, "reason", unsettled)
	}
	return err
}

// leaveHot has slots stay whose large keys change too often to be copied while clients use them, so that others needn't wait for them. If there are only
// such slots one goes. It returns how many bytes there are for which clients wait.
func (s *migrationStep) leaveHot() (bytes int) {
	s.g.View(func(*fsm.Machine) {
		var hot fsm.SlotSet
		if hot, bytes = s.out.Hot(); bytes <= hotTogether {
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

// name names the attempt, unless the group doesn't serve all of the slots.
func (s *migrationStep) name() error {
	term := s.g.Serving()
	if term == 0 {
		return fmt.Errorf("%s %d", core.NotLeaderPrefix, s.from)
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

// noMove stands in the tickets of slots without keys.
const noMove = "-"

// begin has the other group's leader make ready.
func (s *migrationStep) begin(ctx context.Context) error {
	req := takeRequest{Group: s.to, Ticket: s.ticket, Slots: s.ranges}
	s.g.View(func(m *fsm.Machine) {
		s.carries = s.to != 0 && m.Transfer.KeysIn(&s.set) > 0
		req.Libraries = m.Transfer.Libraries()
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

// copy sends all keys, and again those that have changed, until few are left.
func (s *migrationStep) copy(ctx context.Context) error {
	for more := true; more; {
		var err error
		if more, err = s.sendAndRest(ctx, s.out.Next); err != nil {
			return err
		}
	}
	pace := s.pace
	if pace != nil {
		s.pace = func(int) bool { return pace(0) } // at a low rate keys would change faster than they are sent
	}
	for range copyRounds {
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
		if dirty <= fewKeys && s.bytes-bytes <= fewBytes {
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

// sendAndRest is send, and then a rest as long as it took, if clients write meanwhile: for half of the time processors, disks and the
// other group's log are theirs.
func (s *migrationStep) sendAndRest(ctx context.Context, next func([]byte, int) ([]byte, int, bool, error)) (more bool, err error) {
	index := func() (i uint64) {
		s.g.View(func(m *fsm.Machine) { i = m.Index() })
		return i
	}
	began, before := time.Now(), index()
	if more, err = s.send(ctx, next); err == nil && index() != before {
		restAsLong(ctx, began)
	}
	return more, err
}

// restAsLong waits for as long as something has taken that began then.
func restAsLong(ctx context.Context, began time.Time) {
	retry.Sleep(ctx, time.Since(began))
}

// send sends a piece of the keys, which may have none: it also has the time up to which clients have seen keys expire.
func (s *migrationStep) send(ctx context.Context, next func([]byte, int) ([]byte, int, bool, error)) (more bool, err error) {
	b := appendIntoHead(s.buffer[:0], s.to, s.ticket, s.pieces+1)
	head, keys := len(b), 0
	s.g.View(func(m *fsm.Machine) {
		b, keys, more, err = next(b, head+pieceBytes)
		if !planted.On(planted.MovedKeyComesBack) {
			binary.BigEndian.PutUint64(b[intoTime:], uint64(m.Now()))
		}
	})
	if s.buffer = b; err != nil {
		return more, err
	}
	if cap(b) > largestPiece {
		s.buffer = nil // a large element: the next are hardly as large
	}
	ctx, cancel := context.WithTimeout(ctx, sendFor+time.Duration(len(b)/slowest)*time.Second)
	defer cancel()
	if _, err := s.of.leaders.SendToLeader(ctx, s.to, core.SvcInto, b); core.MatchesAny(err, store.ErrTooLarge) { // a piece that large has one key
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

// tooLarge says why a key can't move.
func (s *migrationStep) tooLarge(megabytes int, err error) error {
	what, needed := "an element", ""
	if !s.out.InParts {
		what, needed = "a key", " Larger keys need feature level "+strconv.Itoa(int(rules.MovesInParts))+", which a server reaches when all nodes support it."
	}
	return &tooLargeError{fmt.Sprintf("%s of about %d MB cannot be moved because it exceeds 128 MiB. Find "+
		`the key with "redis-cli --memkeys", and delete or split it.%s`,
		what, megabytes, needed), err}
}

// tooLargeError says why a key can't move. The error behind it speaks of what people needn't know.
type tooLargeError struct {
	text string
	of   error
}

func (e *tooLargeError) Error() string { return e.text }
func (e *tooLargeError) Unwrap() error { return e.of }

// handOver changes the owner while clients wait.
func (s *migrationStep) handOver(ctx context.Context) error {
	mvs := s.of
	mg := mvs.n.Map().Groups[s.from]
	if mg == nil {
		return fmt.Errorf("shard %d no longer exists", s.from)
	}
	guard := mg.Guard // before the seal: who lifts that raises it
	if err := s.g.Propose(&fsm.Unit{Ops: fsm.Seal(&s.set)}); err != nil {
		return err
	}
	s.pace = nil
	s.out.Seal()
	left, sealed, same := 0, uint64(0), false
	s.g.View(func(m *fsm.Machine) {
		same = mvs.n.ClusterMode() || slices.Equal(s.codes, m.Transfer.Libraries())
		left = m.Transfer.KeysIn(&s.set)
		_, sealed = m.Transfer.Sealed()
	})
	if !same && s.to != 0 {
		return errors.New("functions changed during the move: the target shard may not have them")
	}
	if s.move == "" && (s.empty || s.to != 0) && left > 0 {
		return errHasKeys // they have just come
	}
	if err := s.sendScripts(ctx); err != nil { // those that were cached since the first call
		return err
	}
	// The last piece is sent even if it is empty: by it the other group says that it has all the others, and that no other attempt,
	// of a leader that this node has had in between, has taken their place.
	for more := s.to != 0 && !planted.On(planted.LastKeysNotSent); more; {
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
	// From here on it is done, whatever comes: each group finds out by itself. Clients wait for both.
	lifted := make(chan struct{})
	go func() { // Owned by this call, which waits for it.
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

// knows waits for the map of an epoch, or a later one.
func (mvs *Moves) knows(ctx context.Context, epoch uint64) bool {
	return core.PollFast(ctx, func() bool { return mvs.n.Map().Epoch >= epoch })
}
