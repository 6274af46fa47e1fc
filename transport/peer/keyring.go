package peer

import (
	"crypto/pbkdf2"
	"crypto/sha256"
	"slices"
	"sync"

	"github.com/quorate/quorate/internal/keycost"
)

// The nodes' shared secret can be rotated while they run, and they do not all change it at the same
// instant. Each node therefore keeps the current key and the previous ones, offers a proof for
// each, and accepts any. The current key is preferred. Package membership drops the previous keys
// once all nodes have authenticated with the current one.

// A Key is derived from a secret, which is not kept itself. The zero value means no secret.
type Key [sha256.Size]byte

// keyRounds is the PBKDF2 iteration count. It slows down offline guessing from a captured proof. A
// node pays the cost once for each change of the secret.
const keyRounds = 200_000

// keySalt is constant, because nodes must derive the same key before they have communicated.
const keySalt = "quorate: links between nodes"

// NewKey derives the key for a secret. It returns the zero Key for "".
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

// MaxKeys is the capacity of a Keyring, including the current key.
const MaxKeys = 4

// A Keyring holds the keys with which nodes authenticate each other. It is safe for concurrent use,
// but callers must serialize Set and Keep, or one update may be lost. The zero value has no secret.
type Keyring struct {
	mu   sync.Mutex
	keys []Key // newest first; the slice is replaced, never modified
}

// NewKeyring returns a Keyring with the current key and the previous ones, given newest first.
func NewKeyring(present Key, former ...Key) *Keyring {
	return &Keyring{keys: prependKey(former, present)}
}

// prependKey returns a copy of keys with k in front, without duplicates and limited to MaxKeys.
func prependKey(keys []Key, k Key) []Key {
	next := []Key{k}
	for _, old := range keys {
		if !slices.Contains(next, old) && len(next) < MaxKeys {
			next = append(next, old)
		}
	}
	return next
}

// Keys returns all keys, the current one first. The slice must not be changed.
func (r *Keyring) Keys() []Key {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.keys == nil {
		r.keys = []Key{{}}
	}
	return r.keys
}

// With returns what Keys will return after Set.
func (r *Keyring) With(present Key) []Key { return prependKey(r.Keys(), present) }

// Set makes a key the current one. Previous keys remain valid until Keep drops them or MaxKeys is
// exceeded.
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

// Keep drops all previous keys. If none is true, it retains the zero Key, if present, so that peers
// without a secret can still connect.
func (r *Keyring) Keep(none bool) {
	next := r.Kept(none)
	r.mu.Lock()
	r.keys = next
	r.mu.Unlock()
}
