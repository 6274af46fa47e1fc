package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/store/checksum"
)

// Known holds the last known peer addresses of another node.
type Known struct {
	Found string `json:"found,omitempty"` // the address at which it last answered
	Name  string `json:"name,omitempty"`  // its announced host name, with its peer port
}

// ReadAddresses returns the peer addresses saved in a data directory, by node ID. It returns nil if
// the file does not exist.
func ReadAddresses(dir string) (map[string]Known, error) {
	var saved struct {
		Nodes map[string]Known `json:"nodes"`
	}
	text, err := descriptors.ReadFile(filepath.Join(dir, AddressesFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		_, err = checksum.DecodeJSON(text, &saved)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", AddressesFile, err)
	}
	for id := range saved.Nodes {
		if !IsID(id) {
			delete(saved.Nodes, id)
		}
	}
	return saved.Nodes, nil
}
