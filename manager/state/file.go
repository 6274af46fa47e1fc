package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"

	"github.com/quorate/quorate/internal/fsutil"
)

// Each machine keeps the whole state in a file, so that it can start its servers before the system
// database is available, and so that a lost system database can be rebuilt from any machine. The
// first line is the SHA-256 of the JSON that follows.

// Save atomically writes the state to a file. Only the owner can read it, because it holds secrets.
func (s *State) Save(path string) error {
	text, err := json.MarshalIndent(s, "", " ")
	if err != nil {
		return fmt.Errorf("write the state: %w", err)
	}
	return WriteFile(path, append(checksumLine(text), text...))
}

func checksumLine(text []byte) []byte {
	sum := sha256.Sum256(text)
	return []byte(hex.EncodeToString(sum[:]) + "\n")
}

// Load reads what Save has written.
func Load(path string) (*State, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	at := bytes.IndexByte(b, '\n') + 1
	if !bytes.Equal(b[:at], checksumLine(b[at:])) {
		return nil, fmt.Errorf("%s is damaged: checksum mismatch", path)
	}
	return Parse(b[at:])
}

// WriteFile atomically and durably replaces a file that only its owner can read.
func WriteFile(path string, text []byte) error {
	return fsutil.WriteFile(path, text, fsutil.Options{Pattern: "." + filepath.Base(path) + ".*"})
}

// ReadJSON reads a file that WriteJSON has written.
func ReadJSON(path string, v any) error {
	b, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(b, v); err != nil {
		return fmt.Errorf("read %s: %w", path, err)
	}
	return nil
}

// WriteJSON replaces a file as WriteFile does.
func WriteJSON(path string, v any) error {
	b, err := json.MarshalIndent(v, "", " ")
	if err != nil {
		return err
	}
	return WriteFile(path, b)
}
