package process

import (
	"crypto/rand"
	"encoding/hex"
)

// RunID generates a random identifier for one run of the process: 40 hexadecimal digits. INFO
// reports it as run_id, by which clients can detect a restart.
func RunID() string {
	var b [20]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand)
	return hex.EncodeToString(b[:])
}
