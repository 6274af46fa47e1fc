package tool

import (
	"context"
	"io"
)

// managerUnlock implements "quorate manager unlock". The manager, the daemon that hosts databases,
// locks an account after repeated wrong passwords. This command lets its user log in again.
func managerUnlock(c *call) action {
	f := newManagerFlags(c)
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		if err := c.Unlock(ctx, words[0]); err != nil {
			return f.failed(err)
		}
		return f.failed(f.answer(ctx, c, "", words[0]+" can log in again."))
	}
}
