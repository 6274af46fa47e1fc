package figures

import "testing"

// TestRoom: a disk of 100 blocks, of which 20 are used and 60 kept for others, is half full.
func TestRoom(t *testing.T) {
	if size, free, available := diskBytes(10, 100, 80, 20); size != 400 || free != 800 || available != 200 {
		t.Errorf("%v bytes, %v free, %v available", size, free, available)
	}
}
