package moment

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/slots"
)

// State is what a group had at a moment.
type State struct {
	Group   uint32
	Machine *fsm.Machine // gone when the visitor returns

	// Sealed are slots that the group had given up. It has their keys, and they count if no other group served the slots yet. The machine serves
	// them, too.
	Sealed *fsm.SlotSet
}

// Replay brings one shard after the other to a restore point and passes it to visit, so that only the
// largest has to be in memory. A participant needs the write-backs of its coordinating shards. Those
// usually have higher numbers, and so come first. Otherwise, the participant is replayed again at the end.
func (a *Archive) Replay(ctx context.Context, m *Moment, visit func(s *State) error) error {
	owed, queue := map[uint32][]fsm.Debt{}, slices.Clone(a.groups)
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
		r.machine.KeyLoans.Debts(func(d fsm.Debt, _ uint64) { owed[d.Lender] = append(owed[d.Lender], d) })
		early := false
		r.machine.KeyLoans.Loans(func(l fsm.OpenLoan) { early = early || l.Tx.Home < g.id })
		if early && i < len(a.groups) {
			r.machine.Drop()
			queue = append(queue, g)
			continue
		}
		err := s.settle(m.At, owed[g.id])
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

// replay is a group on its way to an entry.
type replay struct {
	a       *Archive
	g       *group
	from    *file // the base; nil: there is none
	to      uint64
	term    uint64 // see walk
	fits    bool   // what is said of the state in an entry behind the base was right
	machine *fsm.Machine
	skip    []fsm.Poison
}

// run applies the entries behind the last base to it. errAgain: it has to begin anew.
func (r *replay) run(ctx context.Context) error {
	if r.machine != nil {
		r.machine.Drop()
		r.machine = nil
	}
	o := r.a.o.Machine
	o.Databases, o.Cluster, o.Shard, o.Skip = max(r.a.About.Databases, 1), r.a.About.Cluster, !r.a.About.Cluster && r.g.id != slots.FirstGroup, r.skip
	from := r.base()
	r.from, r.fits = from, from == nil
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
	last := index
	err := r.a.walk(ctx, r.g, index+1, r.term, func(rec archive.Record) error {
		if rec.At != 0 {
			return nil
		}
		if last = rec.Index; len(rec.Data) > 0 {
			if err := r.apply(rec); err != nil {
				return err
			}
		}
		if rec.Index == r.to {
			return errEnough
		}
		return nil
	})
	if err == nil && last < r.to {
		return r.a.gap(r.g, last+1, 0, 0)
	}
	return err
}

// base returns the newest sound base up to the entry, nil if there is none.
func (r *replay) base() (newest *file) {
	for _, f := range r.g.bases {
		if f.Index <= r.to && f.Term <= r.term && r.a.unsound[f.name] == nil {
			newest = f
		}
	}
	return newest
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
	if errors.Is(err, fsm.ErrSnapshot) { // it is sound as a file
		return errors.Join(fmt.Errorf("%s: %w", from.name, err), c.body.Close())
	}
	if err == nil && m.Index() > from.Index { // below it are entries that change nothing, or a state that has taken this one's place
		err = fmt.Errorf("it has the state after entry %d", m.Index())
	}
	r.machine = m
	return r.a.ended(ctx, from, c, err)
}

// apply applies an entry as replicas do: a step that panics is left out everywhere, and so is what a proposer says of its state if that is another one
// than here (fsm/poison.go).
func (r *replay) apply(rec archive.Record) error {
	if !r.fits {
		h, _, err := fsm.ParseHeader(rec.Data)
		chain, known := r.machine.ChainAfter(h.Applied)
		r.fits = err == nil && known && h.Chain == chain
	}
	err := r.machine.Apply(rec.Index, rec.Data, nil)
	var panicked *fsm.PanicError
	var diverged *fsm.DivergedError
	switch {
	case errors.As(err, &panicked) && !slices.Contains(r.skip, panicked.Poison):
		r.skip = append(r.skip, panicked.Poison)
	case errors.As(err, &diverged) && !r.fits:
		return r.a.leaveOut(r.from, errors.New("it does not match the entries that follow it"))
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

// settle ends what was under way at the moment: lent keys are back, with the values that they have got where the transaction has run, slots
// that were sealed count, and keys whose time was over are gone.
func (s *State) settle(now int64, owed []fsm.Debt) error {
	var steps []fsm.Op
	s.Machine.KeyLoans.Loans(func(l fsm.OpenLoan) {
		number, changed := uint64(0), []fsm.HeldKey(nil)
		for _, d := range owed {
			if d.Tx.ID == l.Tx.ID && d.Number == l.Number {
				number, changed = d.Number, d.Changed
			}
		}
		steps = append(steps, fsm.TakeBack(l.Tx.ID, number, changed))
	})
	if sealed, at := s.Machine.Transfer.Sealed(); sealed != nil {
		s.Sealed = sealed
		serves, epoch := s.Machine.Owned()
		all := *serves
		all.Join(sealed)
		steps = append(steps, fsm.Lift(at, &all, epoch)...)
	}
	if err := s.apply(fsm.Header{}, steps); err != nil {
		return err
	}
	for restore := s.Machine.Staging(); restore.Loading(); {
		if err := s.apply(fsm.Header{}, []fsm.Op{fsm.LoadStage(restore.Current()).Op()}); err != nil {
			return err
		}
	}
	if s.Machine.Following() != nil {
		return nil // another server says when
	}
	return s.apply(fsm.Header{Time: now, Expire: math.MaxInt}, nil)
}

// apply has the machine run an entry that no log has.
func (s *State) apply(h fsm.Header, steps []fsm.Op) error {
	h.Rules = s.Machine.Level()
	entry, _ := fsm.AppendUnit(fsm.AppendHeader(nil, h), &fsm.Unit{Ops: steps}, 0, s.Machine.Now(), 0)
	return s.Machine.Apply(s.Machine.Index()+1, entry, nil)
}
