package backup

import (
	"context"
	"fmt"
)

// This file empties the target server for "quorate restore --flush" when the data cannot be
// replaced atomically, for example on Redis. restore_commands.go then writes the keys one by one.

// flush deletes all keys and function libraries.
func (t *topology) flush(ctx context.Context) error {
	for _, command := range [][]string{{"FLUSHALL"}, {"FUNCTION", "FLUSH"}} {
		err := t.inAllShards(ctx, func() {}, func(c *conn) error {
			_, err := c.do(command...)
			return err
		})
		if err != nil {
			return fmt.Errorf("%w (the server's data may have been deleted: run the restore again)", err)
		}
	}
	return nil
}
