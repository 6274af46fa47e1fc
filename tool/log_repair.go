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

// repairLog lets a node with a damaged log start without the damaged part.
func repairLog(f *call) action {
	dir := f.String("dir", "", "The node's `directory`: the value of its dir or quorate-data-dir directive")
	vote := f.Bool("vote", false, "Let the node's replicas vote before they have caught up. Use this only if the other nodes cannot form a majority")
	return func(_ context.Context, _ []string, out, _ io.Writer) error {
		if *dir == "" {
			return misused(f, "--dir is required")
		}
		data := *dir
		if _, err := os.Stat(filepath.Join(data, "node.json")); errors.Is(err, os.ErrNotExist) {
			data = filepath.Join(data, config.DataName)
		}
		if err := node.RepairLog(data, *vote, out); err != nil {
			return fmt.Errorf("quorate log repair: %w", err)
		}
		return nil
	}
}
