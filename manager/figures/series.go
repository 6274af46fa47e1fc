package figures

import (
	"errors"
	"sync"
)

// This file keeps a year of metrics in constant space, like a round-robin database. A row holds the
// metrics of one interval. A ring is a circular buffer of rows at one resolution, from a second to
// a week (see Rings). The rows of each ring are combined into those of the next coarser one.

// series is the metrics history of one object. Its first ring is in memory, and the others are in a
// file. Safe for concurrent use.
type series struct {
	kind *kind
	// onResult is called after every write to the file, with nil on success, and after a failed
	// read.
	onResult func(f *file, err error)

	mu     sync.Mutex
	file   file
	recent []row   // the first ring, oldest row first
	last   []int64 // the start of each ring's newest row; 0 if unknown or empty
}

func newSeries(k *kind, path string, failed func(*file, error)) *series {
	return &series{kind: k, onResult: failed, file: file{path: path, kind: k}, last: make([]int64, len(Rings))}
}

// add stores a row in a ring. If the row completes an interval of the next coarser ring, that
// interval is downsampled at once, so no timer is needed.
func (s *series) add(ring int, r row) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.store(ring, r)
}

// store implements add. The caller must hold mu.
func (s *series) store(ring int, r row) {
	if ring+1 < len(Rings) {
		step, longer := Rings[ring].Seconds, Rings[ring+1].Seconds
		if s.last[ring] == 0 && ring >= firstOnDisk { // the first row since the manager started
			if all, err := s.file.read(ring); err == nil && len(all) > 0 {
				s.last[ring] = all[len(all)-1].start
			}
		}
		// Finish the previous coarser interval if its last row never arrived, because the manager
		// was down or the clock jumped.
		if last := s.last[ring]; last != 0 && last/longer != r.start/longer && (last+step)%longer != 0 {
			s.downsample(ring+1, last/longer*longer)
		}
		defer func() {
			if (r.start+step)%longer == 0 {
				s.downsample(ring+1, r.start/longer*longer)
			}
		}()
	}
	s.last[ring] = r.start
	if ring >= firstOnDisk {
		s.onResult(&s.file, s.file.write(ring, r))
		return
	}
	if len(s.recent) > 0 && s.recent[len(s.recent)-1].start >= r.start { // the clock was set back
		s.recent = nil
	}
	s.recent = append(s.recent, r)
	if more := len(s.recent) - Rings[0].Rows; more > 0 {
		s.recent = append([]row(nil), s.recent[more:]...)
	}
}

// downsample computes and stores one row of a ring from the rows of the next finer ring.
func (s *series) downsample(ring int, start int64) {
	var of []row
	for _, r := range s.rows(ring - 1) {
		if r.start >= start && r.start < start+Rings[ring].Seconds {
			of = append(of, r)
		}
	}
	if len(of) > 0 {
		s.store(ring, s.kind.mean(start, float64(Rings[ring].Seconds), of))
	}
}

// rows returns the rows of a ring, oldest first. The caller must hold mu.
func (s *series) rows(ring int) []row {
	if ring < firstOnDisk {
		return s.recent
	}
	all, err := s.file.read(ring)
	if err != nil && !errors.Is(err, errLowDisk) {
		s.onResult(&s.file, err)
	}
	return all
}

// since returns the rows of a ring that overlap [from, to). The upper bound also hides rows that a
// wrong clock has put in the future.
func (s *series) since(ring int, from, to int64) (all []row) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.rows(ring) {
		if r.start+Rings[ring].Seconds > from && r.start < to {
			all = append(all, r)
		}
	}
	return all
}

// fill stores rows from another machine where this series has no row with the same start, or one
// with less measured time. It never overwrites a newer row that has the same slot in the file.
func (s *series) fill(ring int, rows []row) {
	s.mu.Lock()
	defer s.mu.Unlock()
	span := Rings[ring].Seconds * int64(Rings[ring].Rows)
	had := map[int64]row{}
	for _, r := range s.rows(ring) {
		had[r.start%span] = r
	}
	for _, r := range rows {
		old := had[r.start%span]
		better := r.start > old.start && r.seconds > 0 || r.start == old.start && r.seconds > old.seconds
		if better && r.start%Rings[ring].Seconds == 0 {
			s.onResult(&s.file, s.file.write(ring, r))
		}
	}
}
