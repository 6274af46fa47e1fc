package regions

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/store"
)

// TestLostPiecesAreTrouble: people hear of a region that keeps saying that the next pieces are gone, and not of one whose slots keep moving.
func TestLostPiecesAreTrouble(t *testing.T) {
	all := pieces.AllSlots()
	for _, c := range []struct {
		answer  pieces.Answer
		trouble error
	}{{pieces.Answer{Serves: all, Lost: true}, errLost}, {pieces.Answer{Serves: all, Lost: true, Since: 1}, nil}} {
		synctest.Test(t, func(t *testing.T) {
			opt := Options{Logger: hclog.NewNullLogger()}
			f := &fetcher{state: &state{}, g: &store.Group{}, opt: opt, heartbeats: newHeartbeater(opt, nil, nil)}
			s := &stream{fetcher: f, ask: func(context.Context, uint16, []byte) ([]byte, error) { return c.answer.Append(nil), nil }}
			ctx, cancel := context.WithTimeout(t.Context(), 2*warnAfter)
			defer cancel()
			f.retryLoop(ctx, 0, func() error {
				_, err := s.question(ctx, &pieces.Question{Kind: pieces.Pieces, Slots: all})
				return err
			})
			if got := f.heartbeats.fetchErrors[0]; !errors.Is(got, c.trouble) {
				t.Errorf("slots since %d: the trouble is %v, want %v", c.answer.Since, got, c.trouble)
			}
		})
	}
}
