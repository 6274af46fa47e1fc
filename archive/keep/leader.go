package keep

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/archive"
	"github.com/quorate/quorate/internal/retry"
)

const (
	longestPause = time.Minute     // between two attempts while the place takes nothing
	farewell     = 3 * time.Second // for what is left when the server stops
	restAfter    = 1 << 20         // bytes of entries after which others get the processor for as long as those took
)

// leader writes the entries of one group as long as this node leads it. One goroutine uses it, but for the fields from bases on.
type leader struct {
	o       *Options
	t       *Target
	g       Group
	term    uint64
	moments *moments
	keeping time.Time     // since when there are moments
	uploads chan struct{} // bounds how many files are under way at a time
	log     hclog.Logger
	habits  habits
	header  func(name string, begun time.Time) archive.Header

	next   uint64 // entry that is written next; 0: it isn't known yet
	file   *logFile
	before progress // of this term, when another leader of it has ended: the place had changed
	bases  bases
	state  state

	resend  atomic.Bool // a check has found the newest log file missing or damaged
	checker checker
	verdict atomic.Pointer[verdict]
	// sinceConverted is verdict.since by the shared clock. keeping.mu guards it.
	sinceConverted struct {
		at time.Duration
		ms int64
	}
}

// position is the newest restore point of a shard that is in the archive.
type position struct {
	log   archive.File
	index uint64        // 0: there is none yet
	until time.Duration // the last time at which no later entry was committed
}

// progress is how far a leader has come in the archive.
type progress struct {
	log  archive.File // the newest that it has written
	next uint64       // entry behind it
}

// state is what others see of a leader. Safe for concurrent use.
type state struct {
	mu    sync.Mutex
	began time.Duration // as moments have it
	read  uint64        // the last entry that a moment in the file names
	said  uint64        // and one that is in the archive: up to there all can be restored; 0: no moment is there yet
	since time.Duration // when the first entry was committed behind that, of those in the file; 0: there is none
	at    progress

	readUntil, saidUntil time.Duration // the last times at which read and said were the last committed entries
}

// run writes until ctx ends. When stop closes it sends what is left. failed is told how each attempt has ended.
func (l *leader) run(ctx context.Context, stop <-chan struct{}, failed func(error)) {
	failures := 0
	for {
		more, err := l.step(ctx)
		if ctx.Err() != nil {
			return
		}
		failed(err)
		l.bases.caughtUp.Store(err == nil && !more)
		wait := l.habits.send
		switch {
		case err != nil:
			wait = min(l.habits.send<<min(failures, 10), longestPause)
			failures++
		case more:
			wait, failures = 0, 0
		default:
			failures = 0
		}
		select {
		case <-ctx.Done():
			return
		case <-stop:
			l.flush(ctx)
			return
		case <-time.After(wait):
		}
	}
}

// flush sends all that is committed. A leader that steps down does so too, because its successor
// may be stopping as well.
func (l *leader) flush(ctx context.Context) {
	committed := l.g.Committed()
	l.moments.note(moment{time.Since(l.keeping), committed}, true)
	for {
		_, err := l.step(ctx)
		if err == nil && l.state.position().index >= committed {
			if l.g.Serving() == l.term { // even if the last look was held up
				l.state.observe(moment{time.Since(l.keeping), l.g.Committed()})
			}
			return
		}
		if err != nil || !retry.Sleep(ctx, l.habits.look/10) {
			l.log.Info("the last entries of a shard were not archived: its next primary sends them", "shard", l.g.ID(), "reason", cmp.Or(err, ctx.Err()))
			return
		}
	}
}

// step sends what is new. more says that there was too much for one file.
func (l *leader) step(ctx context.Context) (more bool, err error) {
	if l.next == 0 {
		if err := l.begin(ctx); err != nil {
			return false, err
		}
	}
	first, last, err := l.g.Entries()
	if err != nil {
		return false, err
	}
	gone := l.next < first
	if l.resend.Swap(false) && l.file != nil {
		l.file.news = true
	}
	if l.file != nil && l.file.full() && !l.file.news && l.next <= last {
		l.file = nil // the next one begins with an entry, or who follows this leader couldn't tell whether it has the same
	}
	if err = l.writeMoments(l.next - 1); err == nil && !gone {
		more, err = l.fill(ctx, last)
	}
	if err != nil {
		return false, err
	}
	if err := l.send(ctx); err != nil || !gone {
		return more, err
	}
	from := l.next
	if err := l.beginAnew(ctx); err != nil {
		return false, err
	}
	if from+1 == first {
		l.log.Info("a shard's data was replaced, for example by loading a "+
			"file: the log archive continues from a new base", "group", l.g.ID(), "entry", from)
	} else {
		l.log.Warn("entries were deleted from the Raft log before they were archived: the log archive has a gap and continues from a new base",
			"group", l.g.ID(), "from", from, "to", first-1)
	}
	return true, nil
}

// fill puts entries and moments into the file until it is full. An entry that is deleted meanwhile is found missing by the next step.
func (l *leader) fill(ctx context.Context, last uint64) (more bool, err error) {
	read, began := 0, time.Now()
	for ; l.next <= last; l.next++ {
		if l.file != nil && l.file.full() {
			return true, nil
		}
		term, data, err := l.g.Entry(l.next)
		if err != nil {
			if first, _, bad := l.g.Entries(); bad == nil && l.next < first {
				return true, nil
			}
			return false, err
		}
		if err := l.write(archive.Record{Index: l.next, Term: term, Data: data}); err != nil {
			return false, err
		}
		if err := l.writeMoments(l.next); err != nil {
			return false, err
		}
		if read += len(data); read >= restAfter {
			if !retry.Sleep(ctx, time.Since(began)) {
				return false, ctx.Err()
			}
			read, began = 0, time.Now()
		}
	}
	return false, nil
}

func (l *leader) write(r archive.Record) (err error) {
	if l.file == nil {
		name := l.bases.self
		name.Kind, name.Index = archive.Log, l.next
		if l.file, err = newLogFile(name); err != nil {
			return err
		}
	}
	return l.file.write(r)
}

// writeMoments writes those that name nothing behind an entry.
func (l *leader) writeMoments(index uint64) error {
	if !l.moments.has(index) {
		return nil
	}
	if _, known := l.o.At(l.keeping); !known {
		return nil // later
	}
	for _, m := range l.moments.take(index) {
		l.state.reads(m)
		at, _ := l.o.At(l.keeping.Add(m.at))
		if err := l.write(archive.Record{At: at, Index: m.index}); err != nil {
			return err
		}
	}
	return nil
}

// send brings the file into the archive if there is something new in it.
func (l *leader) send(ctx context.Context) error {
	if l.file == nil || !l.file.news {
		return nil
	}
	select {
	case l.uploads <- struct{}{}:
		defer func() { <-l.uploads }()
	case <-ctx.Done():
		return ctx.Err()
	}
	before := l.file.size
	if err := l.file.send(ctx, l.t, l.habits, l.header(l.file.name.Name(), l.file.begun), l.next-1); err != nil {
		return err
	}
	l.bases.grew(l.file.size - before)
	l.state.note(progress{l.file.name, l.next})
	return nil
}

// reads notes a moment that is about to be sent.
func (s *state) reads(m moment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.since == 0 && m.index > s.said {
		s.since = m.at
	}
	if m.index >= s.read {
		s.read, s.readUntil = m.index, max(s.readUntil, m.at)
	}
}

// observe extends the newest restore point while nothing is committed.
func (s *state) observe(m moment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.index == s.read {
		s.readUntil = m.at
	}
	if m.index == s.said {
		s.saidUntil = m.at
	}
}

// position returns how far the archive reaches.
func (s *state) position() position {
	s.mu.Lock()
	defer s.mu.Unlock()
	return position{s.at.log, s.said, s.saidUntil}
}

// note notes how far the archive goes.
func (s *state) note(p progress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at, s.said, s.saidUntil, s.since = p, s.read, s.readUntil, 0
}

// progress returns how far the leader has come; zero: it has sent nothing.
func (s *state) progress() progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.at
}

// behind returns for how long something has been committed that can't be restored yet.
func (s *state) behind(now time.Duration, m *moments) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	from := s.since
	if s.said == 0 {
		from = s.began
	} else if from == 0 {
		var waits bool
		if from, waits = m.after(s.said); !waits {
			return 0
		}
	}
	return max(now-from, 0)
}
