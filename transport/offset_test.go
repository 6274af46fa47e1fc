package transport

import "testing"

// TestOffsetMatchesIndex checks that an Offset describes one log index while the log advances.
func TestOffsetMatchesIndex(t *testing.T) {
	var index uint64
	s := &Server{opts: Options{Applied: func() uint64 { index++; return index }}}
	if o := s.Offset(); o.At != int64(o.Index) {
		t.Errorf("got offset %d for index %d", o.At, o.Index)
	}
}
