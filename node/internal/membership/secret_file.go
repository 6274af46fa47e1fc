package membership

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/store/checksum"
	"github.com/quorate/quorate/transport/peer"
)

// secrets is the file that keeps a previous masterauth across restarts, for operators who change
// redis.conf and restart one node at a time. It stores derived keys, not the secrets.
type secrets struct {
	Keys []string `json:"keys"` // The current key comes first. "" stands for no secret.

	path string
}

// loadSecrets reads the file and makes present the current key. A member without the file was
// upgraded from a release without authentication.
func loadSecrets(dir string, present peer.Key, member bool, log hclog.Logger) (*secrets, error) {
	s := &secrets{path: filepath.Join(dir, "masterauth.json")}
	text, err := descriptors.ReadFile(s.path)
	if err == nil {
		_, err = checksum.DecodeJSON(text, s)
	}
	former, kerr := s.keys()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		former = []peer.Key{{}}
	case err != nil || kerr != nil:
		// The current secret is sufficient unless a rotation is in progress.
		log.Warn("cannot read the file with the previous masterauth: rewriting it without the previous one", "file", s.path, "error", errors.Join(err, kerr))
		former = nil
	}
	if !member {
		former = nil // No peer knows this node by a previous secret.
	}
	next := peer.NewKeyring(present, former...).Keys()
	if err == nil && kerr == nil && slices.Equal(next, former) {
		return s, nil
	}
	return s, s.save(next)
}

// keys returns the keys in the file.
func (s *secrets) keys() ([]peer.Key, error) {
	var keys []peer.Key
	for _, text := range s.Keys {
		b, err := hex.DecodeString(text)
		if err != nil || len(b) != 0 && len(b) != len(peer.Key{}) {
			return nil, errors.New("it contains an invalid key")
		}
		var k peer.Key
		copy(k[:], b)
		keys = append(keys, k)
	}
	return keys, nil
}

// ring returns a keyring with the keys.
func (s *secrets) ring() *peer.Keyring {
	keys, err := s.keys()
	if err != nil || len(keys) == 0 {
		return &peer.Keyring{} // Unreachable, because loadSecrets has written the keys.
	}
	return peer.NewKeyring(keys[0], keys[1:]...)
}

// save writes the keys atomically.
func (s *secrets) save(keys []peer.Key) error {
	next := &secrets{path: s.path}
	for _, k := range keys {
		text := ""
		if !k.None() {
			text = hex.EncodeToString(k[:])
		}
		next.Keys = append(next.Keys, text)
	}
	text, err := json.MarshalIndent(next, "", "  ")
	if err != nil {
		return err
	}
	if err := datadir.WriteFile(s.path, checksum.AddJSON(text)); err != nil {
		return fmt.Errorf("write the keys of masterauth: %w", err)
	}
	*s = *next
	return nil
}
