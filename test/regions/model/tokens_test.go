package model

// A token has, for each group of the writer, the log index of its last piece. Stamps would need all groups to go on in step while nobody writes.
// It is kept in the parts of its command, one for each slot.

func sameGroup(a, b int) bool { return a == b || c.oneGroup }

// lastIndex returns that of the last piece which a life has made in the group of a slot.
func (s *state) lastIndex(life u, sl int) (last u) {
	for i := range s.writes() {
		for its := range s.w[i].part {
			if w := &s.w[i]; w.life == life && sameGroup(sl, its) {
				last = max(last, w.part[its].index)
			}
		}
	}
	return last
}

// written returns the writes of a life in a slot that were acknowledged, with or without a piece so far. It is a note for the checks.
func (s *state) written(life u, sl int) (all u) {
	for i, w := range s.writes() {
		if w.done == yes && w.life == life {
			all |= w.in >> sl & 1 << i
		}
	}
	return all
}

// reported returns the index up to which region q says that it has the log of a life's group. Pieces of other slots pass one that waits, so that
// isn't the last one taken. The server may say it later, which only makes clients wait longer.
func (s *state) reported(q int, life u, sl int) (index u) {
	lacks, waiting := s.lacks(q), ^u(0)
	for i, w := range s.writes() {
		for its, p := range w.part {
			switch {
			case w.life != life || !sameGroup(sl, its) || !s.gets(q, &w, its):
			case lacks.of(i)>>its&1 == 0:
				index = max(index, p.index)
			case rule("an index is reported behind all pieces before it"):
				waiting = min(waiting, p.index)
			}
		}
	}
	return min(index, waiting-1)
}

// arrived reports whether region q says that it has what a token stands for.
func (s *state) arrived(q int, token *write) bool {
	late := 0
	for sl, p := range token.part {
		if s.reported(q, token.life, sl) < p.index {
			late++
		}
	}
	return late == 0 || late < slots && !rule("a region is as late as its latest slot")
}
