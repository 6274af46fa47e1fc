package trust

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/xdg-go/scram"

	"github.com/quorate/quorate/internal/keycost"
	"github.com/quorate/quorate/manager/state"
)

// iterations is the PBKDF2-SHA-256 count from OWASP's Password Storage Cheat Sheet. It makes each
// guess against a stolen state file cost about 65 ms of CPU time. Each verifier stores its own
// count, so changing this one does not invalidate passwords.
const iterations = 600_000

// NewLogin returns a SCRAM-SHA-256 verifier for a password, with a random salt.
func NewLogin(password string) (state.Login, error) {
	salt := make([]byte, 16)
	if _, err := rand.Read(salt); err != nil {
		return state.Login{}, err
	}
	return derive(password, salt, keycost.Rounds(iterations))
}

func derive(password string, salt []byte, rounds int) (state.Login, error) {
	c, err := scram.SHA256.NewClientUnprepped("", password, "")
	if err != nil {
		return state.Login{}, err
	}
	s, err := c.GetStoredCredentialsWithError(scram.KeyFactors{Salt: string(salt), Iters: rounds})
	return state.Login{Salt: salt, Iterations: rounds, StoredKey: s.StoredKey, ServerKey: s.ServerKey}, err
}

// Passwords checks the passwords that arrive with requests. It caches correct ones in memory as
// keyed hashes, because key derivation costs more than most requests. Use NewPasswords to create
// one.
type Passwords struct {
	key   []byte
	mu    sync.Mutex
	known map[string]string // cacheKey -> the matching StoredKey
	turn  chan struct{}     // serializes derivations, so that guesses use at most one CPU
	queue chan struct{}     // limits the callers that hold or await turn
}

// maxWaiting limits the queued password checks. A full queue could take seconds, but guesses cause
// a lockout long before that, and concurrent requests with one correct password need one
// derivation.
const maxWaiting = 100

// ErrBusy is returned if a password was not checked because the queue is full.
var ErrBusy = errors.New("too many concurrent password checks: try again shortly")

// NewPasswords returns a checker.
func NewPasswords() *Passwords {
	key := make([]byte, 32)
	if _, err := rand.Read(key); err != nil {
		panic(err) // crypto/rand never fails on the systems that we run on
	}
	return &Passwords{key: key, known: map[string]string{}, turn: make(chan struct{}, 1), queue: make(chan struct{}, maxWaiting)}
}

// Right reports whether the gate is open and password matches one of the user's verifiers. It
// returns ErrBusy if too many checks are queued.
func (p *Passwords) Right(user, password string, all []state.Login, gate *Gate) (bool, error) {
	if gate.Closed(time.Now()) {
		return false, nil
	}
	id := p.cacheKey(user, password)
	if p.cached(id, all) {
		return true, nil
	}
	select {
	case p.queue <- struct{}{}:
		defer func() { <-p.queue }()
	default:
		return false, ErrBusy
	}
	p.turn <- struct{}{}
	defer func() { <-p.turn }()
	if p.cached(id, all) && !gate.Closed(time.Now()) { // verified while this call waited
		return true, nil
	}
	right, err := matchLogin(password, all, gate)
	if err != nil || right == nil {
		return false, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.known) > 1000 {
		clear(p.known)
	}
	p.known[id] = string(right.StoredKey)
	return true, nil
}

// cacheKey returns a keyed hash of the user name and password.
func (p *Passwords) cacheKey(user, password string) string {
	mac := hmac.New(sha256.New, p.key)
	fmt.Fprintf(mac, "%d:%s%s", len(user), user, password)
	return string(mac.Sum(nil))
}

// Known reports whether a password that Right has just accepted matched l. It consults only the
// cache.
func (p *Passwords) Known(user, password string, l state.Login) bool {
	return p.cached(p.cacheKey(user, password), []state.Login{l})
}

// cached reports whether the cache records a match between id and one of the verifiers.
func (p *Passwords) cached(id string, all []state.Login) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.known[id]
	return known != "" && slices.ContainsFunc(all, func(l state.Login) bool { return known == string(l.StoredKey) })
}

// matchLogin returns the verifier that matches password, or nil, and records the result in gate.
// The caller holds Passwords.turn, so concurrent guesses cannot exceed the lockout threshold.
func matchLogin(password string, all []state.Login, gate *Gate) (*state.Login, error) {
	if gate.Closed(time.Now()) {
		return nil, nil
	}
	for i := range all {
		if right, err := Fits(password, all[i]); right || err != nil {
			if right {
				gate.Right()
			}
			return &all[i], err
		}
	}
	gate.Wrong(time.Now())
	return nil, nil
}

// Fits reports whether password matches a verifier. It runs the slow key derivation; use Passwords
// where clients can cause many checks.
func Fits(password string, l state.Login) (bool, error) {
	got, err := derive(password, l.Salt, l.Iterations)
	return err == nil && hmac.Equal(got.StoredKey, l.StoredKey), err
}
