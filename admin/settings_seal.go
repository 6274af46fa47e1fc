package admin

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"sync"
)

// Links between nodes may be unencrypted, so secret settings are encrypted ("sealed") before they
// enter the control group. The cipher is AES-GCM, with a key derived from masterauth.
//
// A new masterauth is sealed twice: with the previous key, so that nodes can learn it, and with its
// own key, so that a node can verify that it has the newest. The ciphertexts of recent changes are
// kept, so that a node that missed several can follow the chain.
//
// The key of an empty masterauth protects nothing, but in that case all nodes are on one machine or
// use TLS. The next change drops the ciphertexts made with that key.

const (
	sealIterations = 100_000 // PBKDF2 iterations. They take about 20 ms, once per masterauth.
	formerSeals    = 8       // The number of masterauth changes that a node can miss.
)

// sealKeys derives encryption keys from secrets, and caches the recent ones.
type sealKeys struct {
	mu      sync.Mutex
	cluster string // The cluster ID. As the salt, it gives each cluster different keys.
	keys    map[string]cipher.AEAD
}

// setCluster sets the cluster ID, and clears the cache if it has changed.
func (k *sealKeys) setCluster(cluster string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.cluster != cluster {
		k.cluster, k.keys = cluster, nil
	}
}

func (k *sealKeys) cipherFor(secret string) (cipher.AEAD, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if a := k.keys[secret]; a != nil {
		return a, nil
	}
	key, err := pbkdf2.Key(sha256.New, secret, []byte("quorate settings "+k.cluster), sealIterations, 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	a, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return nil, err
	}
	if k.keys == nil || len(k.keys) > 2*formerSeals {
		k.keys = map[string]cipher.AEAD{}
	}
	k.keys[secret] = a
	return a, nil
}

// seal encrypts a directive's value with the key derived from secret.
func (k *sealKeys) seal(secret, directive, value string) ([]byte, error) {
	a, err := k.cipherFor(secret)
	if err != nil {
		return nil, err
	}
	return a.Seal(nil, nil, []byte(value), []byte(directive)), nil
}

// open decrypts a value that seal has made with the same secret.
func (k *sealKeys) open(secret, directive string, sealed []byte) (string, bool) {
	a, err := k.cipherFor(secret)
	if err != nil {
		return "", false
	}
	value, err := a.Open(nil, nil, sealed, []byte(directive))
	return string(value), err == nil
}

var errSealed = errors.New("it is encrypted with a masterauth that this node does not have")

// openAuth follows the chain of ciphertexts from own, the node's masterauth, to the newest one.
func (k *sealKeys) openAuth(own string, seals [][]byte) (string, error) {
	known := false
	for _, s := range seals {
		if next, ok := k.open(own, masterAuth, s); ok {
			own, known = next, true
		}
	}
	if !known {
		return "", errSealed
	}
	return own, nil
}

// nextAuth extends the chain of ciphertexts for a change of masterauth from own to next.
func (k *sealKeys) nextAuth(own, next string, seals [][]byte) ([][]byte, error) {
	var all [][]byte
	for _, s := range seals {
		if _, worthless := k.open("", masterAuth, s); !worthless {
			all = append(all, s)
		}
	}
	all = all[max(0, len(all)-2*formerSeals):]
	for _, by := range []string{own, next} {
		s, err := k.seal(by, masterAuth, next)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return all, nil
}
