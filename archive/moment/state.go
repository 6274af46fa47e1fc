package moment

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots"
)

// This file rebuilds the data for a point-in-time restore. For each shard, it loads a base (an
// archived snapshot), replays the log up to the restore point, and resolves the cross-shard
// transactions and slot migrations that were in progress.

// State is a shard's data at a restore point.
type State struct {
	Group   uint32
	Machine *fsm.Machine // valid only until Replay's visit function returns

	// Sealed holds the slots that the shard had sealed for migration. Machine still has their keys
	// and serves them. These keys must be restored unless another shard had already taken over the
	// slots.
	Sealed *fsm.SlotSet
}

// Replay brings one shard after the other to a restore point and passes it to visit, so that only the
// largest has to be in memory. A participant needs the write-backs of its coordinating shards. Those
// usually have higher numbers, and so come first. Otherwise, the participant is replayed again at the end.
func (a *Archive) Replay(ctx context.Context, m *Moment, visit func(s *State) error) error {
	writeBacks, queue := map[uint32][]fsm.Debt{}, slices.Clone(a.groups)
	slices.Reverse(queue)
	for i := 0; i < len(queue); i++ {
		g := queue[i]
		if m.Cut[g.id] == 0 || m.Ended[g.id] {
			continue
		}
		r := &replay{a: a, g: g, to: m.Cut[g.id], term: m.terms[g.id]}
		if err := retry(func() error { return r.run(ctx) }); errors.As(err, new(*Gap)) && retired(m.shards, g.id) {
			continue // removing a shard resets its log
		} else if err != nil {
			return err
		}
		s := &State{Group: g.id, Machine: r.machine}
		r.machine.KeyLoans.Debts(func(d fsm.Debt, _ uint64) { writeBacks[d.Lender] = append(writeBacks[d.Lender], d) })
		early := false
		r.machine.KeyLoans.Loans(func(l fsm.OpenLoan) { early = early || l.Tx.Home < g.id })
		if early && i < len(a.groups) {
			r.machine.Drop()
			queue = append(queue, g)
			continue
		}
		err := s.resolvePending(m.At, writeBacks[g.id])
		if err == nil {
			err = visit(s)
		}
		r.machine.Drop()
		if err != nil {
			return err
		}
	}
	return nil
}

// replay rebuilds one shard's state up to the entry to.
type replay struct {
	a            *Archive
	g            *group
	from         *file // the base, or nil to start from an empty state
	to           uint64
	term         uint64 // see walk
	baseVerified bool   // there is no base, or a later entry's hash chain has matched it
	seam         *seam  // the change of term that awaits confirmation, or nil
	source       *file  // the log file that supplied the last entry, or nil
	joined       uint64 // the entry before a change of both term and file, until the next write
	machine      *fsm.Machine
	skip         []fsm.Poison
	doubtful     bool // the base may contain lost entries: see base
}

// run loads the newest usable base and applies the entries after it. If it returns errAgain, the
// caller must run it again.
func (r *replay) run(ctx context.Context) error {
	if r.machine != nil {
		r.machine.Drop()
		r.machine = nil
	}
	o := r.a.o.Machine
	o.Databases, o.Cluster, o.Shard, o.Skip = max(r.a.About.Databases, 1), r.a.About.Cluster, !r.a.About.Cluster && r.g.id != slots.FirstGroup, r.skip
	from, err := r.base(ctx)
	if err != nil {
		return err
	}
	r.from, r.baseVerified, r.seam = from, from == nil, nil
	r.source, r.joined = nil, 0
	index, size := uint64(0), int64(0)
	if from != nil {
		index, size = from.Index, from.size
	}
	for _, f := range r.g.logs {
		if f.Index <= r.to && (f.next == nil || f.next.Index > index+1) {
			size += f.size
		}
	}
	r.a.o.Progress.Begin(fmt.Sprintf("shard %d", r.g.id), size)
	if from == nil {
		if r.g.logs[0].Index > 1 {
			return r.a.gap(r.g, 1, r.g.logs[0].Index-1, 0)
		}
		r.machine = fsm.New(o)
	} else if err := r.restore(ctx, from, o); err != nil {
		return err
	}
	if index >= r.to {
		return nil
	}
	last, lastTerm := index, uint64(endless)
	if from != nil {
		lastTerm = from.Term
	}
	err = r.a.walk(ctx, r.g, index+1, r.term, func(rec archive.Record) error {
		if rec.At != 0 {
			return nil
		}
		if err := r.checkHistory(rec, lastTerm); err != nil {
			return err
		}
		if last, lastTerm = rec.Index, rec.Term; len(rec.Data) > 0 {
			if err := r.apply(rec); err != nil {
				return err
			}
		}
		if rec.Index == r.to {
			return errStopWalk
		}
		return nil
	})
	if err == nil && last < r.to {
		return r.a.gap(r.g, last+1, 0, 0)
	}
	if err == nil && r.doubtful && !r.baseVerified {
		return r.a.gap(r.g, 1, r.g.logs[0].Index-1, 0)
	}
	if err == nil && r.seam != nil {
		r.a.warnUnconfirmed(r.g, r.seam.gap.To)
	}
	return err
}

// base returns the newest usable base up to r.to and r.term, or nil. It skips a base that contains
// replaced entries, because the replay may end before a hash chain reveals the mismatch.
//
// A leader that has just stepped down can upload a base with its successor's entries, which looks
// the same. If there is no other way to start, base returns such a file and sets r.doubtful.
func (r *replay) base(ctx context.Context) (skipped *file, err error) {
	r.doubtful = false
	for _, f := range slices.Backward(r.g.bases) {
		if f.Index > r.to || f.Term > r.term || r.a.excluded[f.name] != nil {
			continue
		}
		if replaced, err := r.a.replacedFrom(ctx, r.g, f, r.term); err != nil || replaced > f.Index {
			return f, err
		}
		if f.Index < r.to && r.g.logs[0].Index > 1 {
			skipped = f
		}
	}
	r.doubtful = skipped != nil
	return skipped, nil
}

func (r *replay) restore(ctx context.Context, from *file, o fsm.Options) error {
	c, err := r.a.open(ctx, from)
	if err != nil {
		return err
	}
	z, err := zstd.NewReader(c, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true))
	if err != nil {
		return errors.Join(err, c.body.Close())
	}
	defer z.Close()
	m, err := fsm.Restore(bufio.NewReaderSize(z, 1<<20), o)
	if errors.Is(err, fsm.ErrSnapshot) { // The file is not damaged, so do not exclude it.
		return errors.Join(fmt.Errorf("%s: %w", from.name, err), c.body.Close())
	}
	// A lower index is valid: the machine's index does not advance over no-op entries, or when its
	// state is replaced.
	if err == nil && m.Index() > from.Index {
		err = fmt.Errorf("it has the state after entry %d", m.Index())
	}
	r.machine = m
	return r.a.finishRead(ctx, from, c, err)
}

// apply applies an entry as replicas do (fsm/poison.go). If an operation panics, or a proposer's
// hash chain differs from this state's, the replay restarts and skips that operation or comparison.
// A mismatch before the base is verified excludes the base instead.
func (r *replay) apply(rec archive.Record) error {
	if !r.baseVerified {
		h, _, err := fsm.ParseHeader(rec.Data)
		chain, known := r.machine.ChainAfter(h.Applied)
		r.baseVerified = err == nil && known && h.Chain == chain && (!r.doubtful || h.Applied >= r.from.Index)
	}
	err := r.machine.Apply(rec.Index, rec.Data, nil)
	var panicked *fsm.PanicError
	var diverged *fsm.DivergedError
	switch {
	case errors.As(err, &panicked) && !slices.Contains(r.skip, panicked.Poison):
		r.skip = append(r.skip, panicked.Poison)
	case errors.As(err, &diverged) && !r.baseVerified:
		return r.a.exclude(r.from, errors.New("it does not match the entries that follow it"))
	case errors.As(err, &diverged) && !slices.Contains(r.skip, fsm.Poison{Origin: diverged.Origin}):
		r.skip = append(r.skip, fsm.Poison{Origin: diverged.Origin})
	case err != nil:
		return fmt.Errorf("shard %d: %w", r.g.id, err)
	default:
		return nil
	}
	r.a.o.Progress.Say("shard %d: %v: replaying without it, as its replicas did", r.g.id, err)
	return errAgain
}

// seam is a change of term before which lost entries may have taken the place of a missing file.
type seam struct {
	applied uint64 // the last write before it
	gap     *Gap   // the error if the entries were lost
	exact   bool   // the next write must confirm it, as the first write of a leader does
}

// checkHistory checks that rec continues the replayed entries, the last of which has lastTerm.
// Within a term or a file, Raft guarantees that. Otherwise, a new term is in doubt if a file was
// bypassed, or if it does not begin with a no-op. A hash chain must then confirm all earlier writes.
//
// An empty entry is no proof, because it may be a barrier or follow a missing term. If the next
// write does not match, that causes only a warning, because a diverged leader looks the same.
func (r *replay) checkHistory(rec archive.Record, lastTerm uint64) error {
	if rec.Term > lastTerm && r.a.reading != r.source {
		f, bypassed := r.a.bypassed(lastTerm, r.a.reading)
		afterBase := r.from != nil && rec.Index == r.from.Index+1 // The base may contain the no-op.
		if bypassed || len(rec.Data) > 0 {
			r.seam = &seam{r.machine.Index(), r.a.gap(r.g, cmp.Or(f.Index, rec.Index-1), rec.Index-1, 0), bypassed || !afterBase}
		} else {
			r.joined = rec.Index - 1
		}
	}
	r.source = r.a.reading
	if r.seam == nil && r.joined == 0 || len(rec.Data) == 0 {
		return nil
	}
	h, _, err := fsm.ParseHeader(rec.Data)
	if err != nil {
		return fmt.Errorf("shard %d: entry %d: %w", r.g.id, rec.Index, err)
	}
	continues := h.Applied == r.machine.Index() && h.Chain == r.machine.Chain()
	switch chain, known := r.machine.ChainAfter(h.Applied); {
	case r.seam == nil:
		if !continues {
			r.a.warnUnconfirmed(r.g, r.joined)
		}
	case continues, known && chain == h.Chain && h.Applied >= r.seam.applied:
		r.seam = nil
	case r.seam.exact, known && chain != h.Chain && r.baseVerified:
		return r.seam.gap
	}
	r.joined = 0
	return nil
}

// bypassed returns an unusable or missing log file that follows the term older and starts before
// next. It may have replaced entries of that term, which next cannot show.
func (a *Archive) bypassed(older uint64, next *file) (archive.File, bool) {
	for _, name := range slices.Concat(slices.Sorted(maps.Keys(a.excluded)), a.orphans) {
		f, ok := archive.ParseName(name)
		if ok && f.Kind == archive.Log && f.Group == next.Group && f.Index < next.Index && older < f.Term && f.Term <= next.Term {
			return f, true
		}
	}
	return archive.File{}, false
}

// resolvePending completes the operations that were in progress at the restore point. It applies
// the write-backs of committed transactions, releases all key locks, serves sealed slots again, and
// deletes the keys that had expired.
func (s *State) resolvePending(now int64, writeBacks []fsm.Debt) error {
	m := s.Machine
	s.Sealed, _ = m.Transfer.Sealed()
	if _, err := m.Complete(writeBacks); err != nil || m.Following() != nil { // Another server decides what expires.
		return err
	}
	return m.Apply(m.Index()+1, fsm.AppendHeader(nil, fsm.Header{Rules: m.Level(), Time: now, Expire: math.MaxInt}), nil)
}
