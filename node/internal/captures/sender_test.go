package captures

import (
	"errors"
	"testing"

	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/internal/wire"
)

// TestSenderProbesAfterFailure checks that an outage does not make a shard resend its backlog.
func TestSenderProbesAfterFailure(t *testing.T) {
	var s sender
	var stream capture.Position
	batch, sent, down := capture.Batch{Items: []capture.Item{{Sum: 1}}}, 0, true
	call := func(body []byte) ([]byte, error) {
		b := capture.ReadBatch(&wire.Reader{Rest: body})
		if sent += len(b.Items); down {
			return nil, errors.New("no primary")
		}
		stream.Advance([]capture.Batch{b}, func(*capture.Item) bool { return true })
		return stream.Append(nil), nil
	}
	for attempt := range 10 {
		down = attempt < 8
		if err := s.offer(nil, batch, call); (err != nil) != down {
			t.Fatalf("attempt %d: %v", attempt, err)
		}
	}
	if sent != 2 || s.position.Cursors.Of(0) != batch.Last() {
		t.Errorf("the item was sent %d times, and the position is %v", sent, s.position)
	}
}
