package shardrpc

import (
	"testing"
	"testing/synctest"
	"time"
)

const text = "0123456789"

// TestSlowTransfers checks that a message lasts for as long as its pieces keep coming, and no longer.
func TestSlowTransfers(t *testing.T) {
	for pause, want := range map[time.Duration]string{idleLimit - time.Second: text, idleLimit + time.Second: ""} {
		synctest.Test(t, func(t *testing.T) {
			var s Messages
			released := 0
			number, err := s.Keep("a", []byte(text), func() { released++ })
			if err != nil {
				t.Fatal(err)
			}
			answer, err := Fetch([]byte(text[:3]), uint64(len(text)), func(offset uint64) ([]byte, error) {
				time.Sleep(pause)
				return s.Piece("a", number, offset, 3)
			})
			if string(answer) != want || (err == nil) != (want != "") || released != 1 {
				t.Errorf("pauses of %v: the answer is %q, %v, and was released %d times", pause, answer, err, released)
			}
			for i := range uint64(len(text)) {
				err = s.Receive("a", 1, uint64(len(text)), i, []byte{text[i]})
				time.Sleep(pause)
			}
			if request := s.Take("a", 1); string(request) != want || s.bytes != 0 {
				t.Errorf("pauses of %v: the request is %q, %v, and %d bytes are left", pause, request, err, s.bytes)
			}
		})
	}
}

func TestMalformedPieces(t *testing.T) {
	var s Messages
	for range 2 { // A repeated beginning replaces the message.
		if err := s.Receive("a", 1, 12, 0, []byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	for name, err := range map[string]error{
		"gap":        s.Receive("a", 1, 12, 11, []byte("x")),
		"overrun":    s.Receive("a", 1, 12, 10, []byte(text)),
		"other node": s.Receive("b", 1, 12, 10, []byte("x")),
		"too large":  s.Receive("a", 2, 1<<63, 0, nil),
		"no room":    s.Receive("a", 2, MaxBytes, 0, nil),
	} {
		if err == nil {
			t.Errorf("%s: no error", name)
		}
	}
	if incomplete := s.Take("a", 1); incomplete != nil || s.bytes != 0 {
		t.Errorf("got %q, and %d bytes are left", incomplete, s.bytes)
	}
}
