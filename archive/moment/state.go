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
	m := s.Machine
	s.Sealed, _ = m.Transfer.Sealed()
	if _, err := m.Complete(owed); err != nil || m.Following() != nil { // Another server decides what expires.
		return err
	}
	return m.Apply(m.Index()+1, fsm.AppendHeader(nil, fsm.Header{Rules: m.Level(), Time: now, Expire: math.MaxInt}), nil)
}
