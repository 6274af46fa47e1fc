package node

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
)

// TestErrorCodesNeedLevel checks that members send error codes only from their feature level on.
func TestErrorCodesNeedLevel(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		// The text omits the cause, so only a code can identify it.
		reworded := fmt.Errorf("reworded%.0w", store.ErrNoQuorum)
		for _, level := range []rules.Level{rules.ErrorCodes - 1, rules.ErrorCodes} {
			c := startClusterWith(t, 3, func(_ int, o *Options) {
				o.MaxLevel = func() rules.Level { return level }
			})
			caller, callee := c.nodes[0], c.nodes[1]
			c.wait("the cluster serves", func() bool { return c.serves() && callee.Level() == level })
			callee.Answer(func(context.Context, []byte) ([]byte, error) { return nil, reworded })
			var err error
			c.wait("the node answers", func() bool {
				_, err = caller.Ask(t.Context(), callee.ID(), nil)
				return err != nil && err.Error() == "reworded"
			})
			if got := errors.Is(err, store.ErrNoQuorum); got != level.Has(rules.ErrorCodes) {
				t.Errorf("level %d: the error has its code: %t", level, got)
			}
		}
	})
}
