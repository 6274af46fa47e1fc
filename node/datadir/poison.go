package datadir

import (
	"errors"
	"fmt"
	"os"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/store/checksum"
)

// ReadPoison reads the list of logged operations that a shard must skip because they caused a
// panic. It returns nil if the file does not exist.
func ReadPoison(path string) ([]fsm.Poison, error) {
	text, err := descriptors.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	var list []fsm.Poison
	if err == nil {
		_, err = checksum.DecodeJSON(text, &list)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return list, nil
}
