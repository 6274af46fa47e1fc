package admin

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/pbkdf2"
	"crypto/sha256"
	"errors"
	"sync"
)

// Values of directives that are secrets go through the control group sealed, by AES-GCM with a key that is derived from
// masterauth: the links between nodes need not be encrypted. A new masterauth is sealed twice: with the key of the
// one before, for those that have it, and with its own, by which a node knows that it has the newest. A few former ones stay, so that a
// node that was away during several changes goes from one to the next. Where there was no masterauth the key is worth nothing, and all
// nodes are on one machine or have TLS between them; what was sealed with it is left out of the next change.

const (
	sealIterations = 100_000 // of PBKDF2, some 20 ms; once for each masterauth
	formerSeals    = 8       // changes of masterauth that a node can miss
)

// sealKeys derives keys from secrets, and keeps the latest.
type sealKeys struct {
	mu      sync.Mutex
	cluster string // ID, the salt: each cluster has other keys from the same secret
	keys    map[string]cipher.AEAD
}

// in says which cluster the keys are of.
func (k *sealKeys) in(cluster string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.cluster != cluster {
		k.cluster, k.keys = cluster, nil
	}
}

func (k *sealKeys) of(secret string) (cipher.AEAD, error) {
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

// seal encrypts a value of a directive with the key of a secret.
func (k *sealKeys) seal(secret, directive, value string) ([]byte, error) {
	a, err := k.of(secret)
	if err != nil {
		return nil, err
	}
	return a.Seal(nil, nil, []byte(value), []byte(directive)), nil
}

// open decrypts a value that seal has made with the same secret.
func (k *sealKeys) open(secret, directive string, sealed []byte) (string, bool) {
	a, err := k.of(secret)
	if err != nil {
		return "", false
	}
	value, err := a.Open(nil, nil, sealed, []byte(directive))
	return string(value), err == nil
}

var errSealed = errors.New("it is encrypted with a masterauth that this node does not have")

// openAuth returns the newest masterauth, for a node that has it or one of those before.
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

// nextAuth returns the seals of a new masterauth, given the present one and its seals.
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
