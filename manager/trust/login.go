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

// iterations make each guess at a stolen state file cost some 65 ms of a processor. It is the number of OWASP's Password Storage Cheat Sheet for
// PBKDF2 with SHA-256. Each login keeps its own, so earlier ones stay valid.
const iterations = 600_000

// NewLogin returns what proves a password.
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

// Passwords checks passwords that people send with each request. It remembers those that were right, as a keyed hash in memory: deriving
// the proof costs more than most requests. The zero value isn't ready; see NewPasswords.
type Passwords struct {
	key   []byte
	mu    sync.Mutex
	known map[string]string // keyed hash of user and password -> StoredKey that it fits
	turn  chan struct{}     // so that guesses take one processor at the most
	queue chan struct{}     // has a place for each that waits for that
}

// mostWaiting is how many passwords may wait to be checked. It takes seconds to judge all of them, but names are locked long before that, and who sends
// the same right one many times at once has it judged once.
const mostWaiting = 100

// ErrBusy is returned while so many others are to be checked that nobody knows whether a password is right.
var ErrBusy = errors.New("too many concurrent password checks: try again shortly")

// NewPasswords returns a checker.
func NewPasswords() *Passwords {
	key := make([]byte, 32)
	if _, err := rand.Read(key); err != nil {
		panic(err) // crypto/rand never fails on the systems that we run on
	}
	return &Passwords{key: key, known: map[string]string{}, turn: make(chan struct{}, 1), queue: make(chan struct{}, mostWaiting)}
}

// Right reports whether a password is that of one of a user's logins, and that the gate is open. With ErrBusy nobody has looked.
func (p *Passwords) Right(user, password string, all []state.Login, gate *Gate) (bool, error) {
	if gate.Closed(time.Now()) {
		return false, nil
	}
	id := p.id(user, password)
	if p.knows(id, all) {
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
	if p.knows(id, all) && !gate.Closed(time.Now()) { // who was before has sent the same
		return true, nil
	}
	right, err := judge(password, all, gate)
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

// id names a password of a user in memory.
func (p *Passwords) id(user, password string) string {
	mac := hmac.New(sha256.New, p.key)
	fmt.Fprintf(mac, "%d:%s%s", len(user), user, password)
	return string(mac.Sum(nil))
}

// Known reports whether a password that was just found right is that of one of a user's logins.
func (p *Passwords) Known(user, password string, l state.Login) bool {
	return p.knows(p.id(user, password), []state.Login{l})
}

// knows reports whether a password was right for one of these logins before.
func (p *Passwords) knows(id string, all []state.Login) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	known := p.known[id]
	return known != "" && slices.ContainsFunc(all, func(l state.Login) bool { return known == string(l.StoredKey) })
}

// judge looks at one password after the other, so that none more is looked at than the gate allows. It returns the login that it fits, nil if none.
func judge(password string, all []state.Login, gate *Gate) (*state.Login, error) {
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

// Fits reports whether a password is that of a login. It costs as much as a guess does: see Passwords for what many may ask.
func Fits(password string, l state.Login) (bool, error) {
	got, err := derive(password, l.Salt, l.Iterations)
	return err == nil && hmac.Equal(got.StoredKey, l.StoredKey), err
}
