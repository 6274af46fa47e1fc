package vector

// An idSet is a bitmap that resets in time proportional to its contents. An array of generation
// numbers would reset faster, but take many times the memory and cache for each search. The zero
// value is empty.
type idSet struct {
	words []uint64
	used  []uint32 // indexes of the nonzero words
}

// add inserts id and reports whether it was absent.
func (s *idSet) add(id ID) bool {
	i, bit := int(id/64), uint64(1)<<(id%64)
	if i >= len(s.words) {
		s.words = append(s.words, make([]uint64, i+1-len(s.words))...)
	}
	word := s.words[i]
	if word == 0 {
		s.used = append(s.used, uint32(i))
	}
	s.words[i] = word | bit
	return word&bit == 0
}

func (s *idSet) reset() {
	for _, i := range s.used {
		s.words[i] = 0
	}
	s.used = s.used[:0]
}
