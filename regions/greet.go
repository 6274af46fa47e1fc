package regions

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// Each node greets each other region once a second, and at once when its roster has changed. So whichever node people ask knows how the others were when they
// were last heard. Both ends hear the other's roster: it is enough that one knows where the other is.

const (
	greetEvery  = time.Second
	greetWithin = 6 * time.Second
	// remindEvery is how often a region is greeted that was given up, and hasn't answered for long.
	remindEvery = 10 * time.Second
	// reachedFor is for how long a region counts as reached whose greeting is on its way.
	reachedFor = greetEvery + greetWithin
)

// figures are how far a region is.
type figures struct {
	Writes  stamp.Vector  `json:"writes"`  // the totals of its slots
	Missing uint64        `json:"missing"` // slots that haven't arrived
	Late    time.Duration `json:"late"`    // since when it may lack what the home has; -1: not known
}

// greeting is what a region says of itself.
type greeting struct {
	ID      stamp.Life    `json:"id"`
	Life    stamp.Life    `json:"life"`
	Roster  roster.Roster `json:"roster"`
	Out     bool          `json:"out,omitempty"` // it was given up, and the roster is that of the others
	Figures *figures      `json:"figures,omitempty"`
	Clock   int64         `json:"clock"`           // Unix ms
	Fresh   bool          `json:"fresh,omitempty"` // somebody waits for the figures of this moment
	// Ahead is a slot in which it has more of the home's writes than the home seems to have.
	Ahead *pieces.Copy `json:"ahead,omitempty"`
	// Level is the region's feature level, and Protected says that its clients must authenticate to
	// write. Release 0.6.0 sends neither.
	Level     rules.Level `json:"level,omitempty"`
	Protected bool        `json:"protected,omitempty"`
}

// acquaintance is what this node knows of another region.
type acquaintance struct {
	figures figures
	told    time.Time     // when it has said them; zero: never
	heard   time.Time     // when it has last answered
	clock   time.Duration // by which its clock is ahead
	problem error         // of the last greeting

	level     rules.Level // see greeting
	protected bool
}

func (a *acquaintance) reached() bool { return a.problem == nil && time.Since(a.heard) < reachedFor }

// lost reports whether it has been tried, and isn't reached.
func (a *acquaintance) lost() bool { return a.problem != nil || !a.heard.IsZero() && !a.reached() }

// greeter greets, and answers greetings. Safe for concurrent use.
type greeter struct {
	opt    Options
	ledger *ledger
	links  *links
	waking waking

	mu       sync.Mutex
	others   map[stamp.Life]acquaintance
	own      figures
	counted  time.Time            // when these were
	complete time.Time            // up to when this region has all that the home had acknowledged
	trouble  map[stamp.Life]error // of fetching from a region; with 0 of all else
}

func newGreeter(o Options, l *ledger, ls *links) *greeter {
	return &greeter{opt: o, ledger: l, links: ls, waking: make(waking), others: map[stamp.Life]acquaintance{}, trouble: map[stamp.Life]error{}}
}

// tasks adds one for each other region.
func (g *greeter) tasks(s *state, wanted map[any]func(context.Context)) {
	if !s.has() {
		return
	}
	type greets struct {
		to    stamp.Life
		epoch uint64
	}
	for _, m := range s.Others() {
		wanted[greets{m.ID, s.epoch()}] = func(ctx context.Context) {
			for ok := true; ok; ok = retry.Sleep(ctx, greetEvery) {
				_ = g.greet(ctx, &m, &greeting{Fresh: g.of(m.ID).told.IsZero()}) // it is noted; wake.go goes by the first figures
			}
		}
	}
	for _, m := range s.Unaware {
		wanted[greets{m.ID, s.epoch()}] = func(ctx context.Context) {
			for b := backoff(greetEvery, remindEvery); !s.Out && ctx.Err() == nil; b.Sleep(ctx) {
				_ = g.greet(ctx, &m, &greeting{}) // its answer ends this
			}
		}
	}
}

// of returns what is known of a region.
func (g *greeter) of(id stamp.Life) acquaintance {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.others[id]
}

// figures returns this region's, which unless fresh may be a moment old.
func (g *greeter) figures(ctx context.Context, fresh bool) (figures, error) {
	g.mu.Lock()
	own, age := g.own, time.Since(g.counted)
	g.mu.Unlock()
	if !fresh && age < greetEvery/2 {
		return own, nil
	}
	sum, err := here(g.opt.Server).totals(ctx, 0)
	if err != nil {
		return own, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if sum.Complete > 0 {
		g.complete = time.UnixMilli(sum.Complete)
	}
	if g.complete.UnixMilli() > latestComplete() {
		g.complete = time.Time{}
	}
	g.own, g.counted = figures{Writes: sum.Writes, Missing: min(sum.Missing, hashslot.Count), Late: -1}, time.Now()
	if !g.complete.IsZero() {
		g.own.Late = max(time.Since(g.complete), 0)
	}
	return g.own, nil
}

// lastFigures returns this region's as they were for the last greeting. To count anew asks all groups, which takes long while slots move.
func (g *greeter) lastFigures() figures {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.own
}

// fetching notes how that goes, and reports whether that is news.
func (g *greeter) fetching(from stamp.Life, trouble error) (news bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := g.trouble[from]
	g.trouble[from] = trouble
	return (before == nil) != (trouble == nil)
}

// fetched returns up to when this region has all, and what keeps it from getting more.
func (g *greeter) fetched() (complete time.Time, trouble error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.ledger.now()
	if !s.has() || !s.Merges {
		return g.complete, g.trouble[0]
	}
	for _, m := range s.Others() {
		trouble = errors.Join(trouble, g.trouble[m.ID])
	}
	return g.complete, trouble
}

// present fills in what this region says of itself.
func (g *greeter) present(ctx context.Context, mine *greeting) error {
	if own, err := g.figures(ctx, mine.Fresh); err == nil { // else the roster is still worth telling
		mine.Figures = &own
	}
	s := g.ledger.now()
	if !s.has() {
		return errNoRegions
	}
	mine.ID, mine.Life, mine.Roster, mine.Out, mine.Clock = s.ID, s.Life, s.Roster, s.Out, time.Now().UnixMilli()
	mine.Level, mine.Protected = g.opt.Server.Level(), g.opt.Clients.Protected()
	return nil
}

// greet greets a region, with what mine has already.
func (g *greeter) greet(ctx context.Context, to *roster.Member, mine *greeting) error {
	within, cancel := context.WithTimeout(ctx, greetWithin)
	defer cancel()
	theirs, ahead, err := g.exchange(within, to, mine)
	if err == nil {
		err = g.hear(theirs)
	}
	if s := g.ledger.now(); err == nil && theirs.Out && s.has() && !s.Out && s.Member(to.ID) != nil {
		err = errors.New("it was restored from older files and has stepped down")
	}
	if ctx.Err() != nil {
		return err // nobody has waited for it to the end
	}
	if err != nil && within.Err() != nil {
		err = errors.New("it does not respond")
	}
	g.mu.Lock()
	a := g.others[to.ID]
	news := (a.problem == nil) != (err == nil)
	if a.problem = err; err == nil {
		a.level, a.protected = theirs.Level, theirs.Protected
		if a.heard, a.clock = time.Now(), ahead; theirs.Figures != nil {
			a.figures, a.told = *theirs.Figures, a.heard
		}
	}
	g.others[to.ID] = a
	g.mu.Unlock()
	switch {
	case err != nil:
		if g.links.forget(to.ID); news {
			g.opt.Logger.Warn("a region is unreachable", "region", to.Name, "reason", err)
		}
	case news:
		g.opt.Logger.Info("a region is reachable again", "region", to.Name)
	}
	return err
}

// exchange returns the answer to a greeting, and by how much the other's clock is ahead.
func (g *greeter) exchange(ctx context.Context, to *roster.Member, mine *greeting) (theirs *greeting, ahead time.Duration, err error) {
	if err := g.present(ctx, mine); err != nil {
		return nil, 0, err
	}
	request, err := json.Marshal(mine)
	if err != nil {
		return nil, 0, err
	}
	l, err := g.links.take(ctx, to, g.ledger.now().Seeds)
	if err != nil {
		return nil, 0, err
	}
	defer g.links.give(l)
	sent := time.Now()
	answer, err := l.call(ctx, callGreet, request)
	if errors.Is(err, errAbandoned) {
		return g.exchange(ctx, to, mine)
	}
	if err != nil {
		return nil, 0, err
	}
	theirs = &greeting{}
	if json.Unmarshal(answer, theirs) != nil || theirs.ID != to.ID {
		return nil, 0, errors.New("a different region responds at its address")
	}
	switch clock := time.UnixMilli(theirs.Clock); { // it was read while the greeting was away: only what lies outside is certain
	case clock.Before(sent.Add(-time.Millisecond)):
		ahead = clock.Sub(sent)
	case clock.After(time.Now()):
		ahead = time.Until(clock)
	}
	return theirs, ahead, nil
}

// hear takes another region's roster into this one's.
func (g *greeter) hear(theirs *greeting) error {
	if err := theirs.Roster.Check(); err != nil {
		return err
	}
	if theirs.Figures != nil && theirs.Figures.Writes.Check() != nil {
		return pieces.ErrForm
	}
	edit := func(r *roster.Region) error {
		if theirs.Out {
			return r.HearOut(&theirs.Roster, theirs.ID, theirs.Life)
		}
		if !g.waking.over() || !r.Takes() {
			r.Recall(&theirs.Roster)
		}
		return r.Hear(&theirs.Roster, theirs.ID, theirs.Life)
	}
	if s := g.ledger.now(); s.has() { // mostly there is no news, and the first group is left alone
		next := s.Region.Clone()
		if err := edit(&next); err != nil || reflect.DeepEqual(next, s.Region) {
			return err
		}
	}
	_, err := g.ledger.change(edit)
	return err
}

// answer answers a greeting.
func (g *greeter) answer(ctx context.Context, theirs *greeting) (*greeting, error) {
	if err := g.hear(theirs); err != nil {
		return nil, err
	}
	if theirs.Ahead != nil && theirs.Ahead.Slot < hashslot.Count {
		if err := g.suspect(ctx, theirs.Roster.View(), theirs.Ahead); err != nil {
			return nil, err
		}
	}
	mine := &greeting{Fresh: theirs.Fresh}
	return mine, g.present(ctx, mine)
}

// suspect looks whether this region has lost writes of its own that another one has: its files were put back from a backup, or a power failure took
// what wasn't synced.
func (g *greeter) suspect(ctx context.Context, view uint64, theirs *pieces.Copy) error {
	own, err := here(g.opt.Server).vector(ctx, theirs.Slot)
	if err != nil {
		return err
	}
	_, err = g.ledger.change(func(r *roster.Region) error {
		if r.Takes() && r.View() == view && !own.Has(theirs.Vector.Of(r.Life).Stamp) {
			r.Lost()
		}
		return nil
	})
	return err
}

// all greets all other regions now, and returns why not each has answered.
func (g *greeter) all(ctx context.Context, s *state) map[stamp.Life]error {
	others := s.Others()
	errs := make([]error, len(others))
	var wg sync.WaitGroup
	for i := range others {
		wg.Go(func() { errs[i] = g.greet(ctx, &others[i], &greeting{Fresh: true}) }) // Ends within greetWithin; waited for below.
	}
	wg.Wait()
	silent := map[stamp.Life]error{}
	for i, err := range errs {
		if err != nil {
			silent[others[i].ID] = err
		}
	}
	return silent
}
