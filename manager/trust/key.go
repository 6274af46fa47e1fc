package trust

import (
	"crypto/hkdf"
	"crypto/sha256"

	"github.com/quorate/quorate/manager/state"
)

// Key derives a 32-byte secret for a purpose from the CA's private key. All machines of the cluster
// derive the same secret, so it need not be stored. It changes when the CA is replaced.
func Key(c *state.Cluster, purpose string) ([]byte, error) {
	return hkdf.Key(sha256.New, []byte(c.Authority.Key), []byte(c.ID), purpose, 32)
}
