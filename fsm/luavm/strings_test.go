package luavm

import "testing"

// TestBufferLimit checks lengths that overflow a 32-bit int. Run it with GOARCH=386 too.
func TestBufferLimit(t *testing.T) {
	s := NewState()
	b := s.NewBuffer()
	b.AddByte('x')
	if err := Try(func() { b.reserve(MaxString) }); err == nil || err.Abort != ErrMemory {
		t.Errorf("exceeding MaxString: got %v, want %v", err, ErrMemory)
	}
	before := s.BytesUsed()
	b.reserve(MaxString - 1)
	if got, want := s.BytesUsed()-before, int64(MaxString+1<<20-freeBuffer); got != want {
		t.Errorf("charged %d bytes, want %d", got, want)
	}
}
