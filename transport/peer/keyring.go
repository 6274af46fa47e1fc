package peer

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/keycost"
)

// A secret between nodes must change while they talk to each other, and no two nodes change it at the same
// moment. So a node knows the secret in force and those before it, offers proofs by all, and accepts any. The one
// in force comes first wherever both ends know it. The layer above says when all nodes have proved that
// one, and has the others forgotten.

// Key is what a secret has become; only keys are kept. The zero value stands for no secret.
type Key [sha256.Size]byte

// keyRounds makes guessing dear for whoever has seen a proof. It takes this machine a moment, once for
// each change of the secret.
const keyRounds = 200_000

// keySalt is the same everywhere: two nodes that have never met must derive the same key.
const keySalt = "quorate: links between nodes"

// NewKey derives the key of a secret; "" is none.
func NewKey(secret string) Key {
	if secret == "" {
		return Key{}
	}
	b, err := pbkdf2.Key(sha256.New, secret, []byte(keySalt), keycost.Rounds(keyRounds), len(Key{}))
	if err != nil {
		panic("peer: " + err.Error()) // only for arguments that are constants here
	}
	return Key(b)
}

// None reports whether the key stands for no secret.
func (k Key) None() bool { return k == Key{} }

// MaxKeys is how many keys a Keyring holds: the one in force, and the last before it.
const MaxKeys = 4

// Keyring holds the keys by which nodes prove that they belong together. Its methods may be called
// concurrently. The zero value has no secret.
type Keyring struct {
	mu   sync.Mutex
	keys []Key // the first is in force, the latest before it follow; never changed, only replaced
}

// NewKeyring returns one with the key in force and those before it, latest first.
func NewKeyring(present Key, former ...Key) *Keyring {
	return &Keyring{keys: with(former, present)}
}

// with returns keys with k in front.
func with(keys []Key, k Key) []Key {
	next := []Key{k}
	for _, old := range keys {
		if !slices.Contains(next, old) && len(next) < MaxKeys {
			next = append(next, old)
		}
	}
	return next
}

// Keys returns all keys, the one in force first. The slice must not be changed.
func (r *Keyring) Keys() []Key {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.keys == nil {
		r.keys = []Key{{}}
	}
	return r.keys
}

// With returns what Keys will return after Set.
func (r *Keyring) With(present Key) []Key { return with(r.Keys(), present) }

// Set puts a key in force. Those before it are accepted until Keep drops them.
func (r *Keyring) Set(present Key) {
	next := r.With(present)
	r.mu.Lock()
	r.keys = next
	r.mu.Unlock()
}

// Kept returns what Keys will return after Keep.
func (r *Keyring) Kept(none bool) []Key {
	keys := r.Keys()
	next := keys[:1:1]
	if none && slices.Contains(keys[1:], Key{}) {
		next = append(next, Key{})
	}
	return next
}

// Keep forgets all keys but the one in force and, with none, the absence of a secret.
func (r *Keyring) Keep(none bool) {
	next := r.Kept(none)
	r.mu.Lock()
	r.keys = next
	r.mu.Unlock()
}
