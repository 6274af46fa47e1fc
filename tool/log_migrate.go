package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/node"
)

// migrateLog moves a node's log from one log store to the other.
func migrateLog(f *call) action {
	dir := f.String("dir", "", "The node's `directory`: the value of its dir or quorate-data-dir directive")
	to := f.String("to", "", "The new log `store`: shared or boltdb")
	return func(ctx context.Context, _ []string, out, progress io.Writer) error {
		if *dir == "" || *to == "" {
			return misused(f, "--dir and --to are required")
		}
		data := *dir
		if _, err := os.Stat(filepath.Join(data, "node.json")); errors.Is(err, os.ErrNotExist) {
			data = filepath.Join(data, config.DataName)
		}
		if err := node.MigrateLog(ctx, data, *to, progress); err != nil {
			return fmt.Errorf("quorate log migrate: %w", err)
		}
		_, err := fmt.Fprintf(out, "The log is in %s now. Start the node with quorate-log-store %s.\n", *to, *to)
		return err
	}
}
