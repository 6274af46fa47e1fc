package directory

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"sync"
	"time"
	"unicode/utf8"
)

// This file coalesces and caches logins, because a connection pool repeats the same login many
// times when it reconnects. Concurrent logins with the same name and password share one query. How
// long its result is cached depends on the outcome:
//
//   - A success is cached for Config.CacheFor.
//   - A rejection is cached briefly, so that a client with an old password does not get the account
//     locked, while a user who has just changed the password notices no delay.
//   - An error is not cached. server.go backs off from servers that do not respond.
//
// The cache key is an HMAC with a random key, so the cache stores neither names nor passwords.

const (
	maxConns      = 16               // concurrent queries
	maxWaiting    = 4096             // unfinished queries, including the running ones
	maxCached     = 16384            // cached logins; eviction starts at maxCached+maxWaiting
	maxGroupBytes = 32 << 20         // total size of the cached group names
	rejectionTTL  = 2 * time.Second  // how long a rejection is cached
	sweepEvery    = 30 * time.Second // how often expired logins are removed
	maxName       = 1 << 10          // bytes
	maxPassword   = 64 << 10         // bytes
)

// ErrBusy is returned when too many logins wait for the directory.
var ErrBusy = errors.New("too many logins are waiting for the LDAP directory")

// Directory is a caching client for a set of LDAP servers. It is safe for concurrent use.
type Directory struct {
	conf    Config
	servers []*server
	conns   chan struct{} // A semaphore for running queries.
	key     [32]byte

	mu      sync.Mutex
	logins  map[digest]*login
	size    int // The sum of login.size over the cached logins.
	waiting int // The number of unfinished logins.
	swept   time.Time
}

type digest [sha256.Size]byte

// A login is a pending or cached query for one name and password. The fields after done are
// immutable once it is closed.
type login struct {
	cancel  context.CancelFunc
	waiters int // Guarded by Directory.mu.

	done    chan struct{}
	groups  []string
	err     error
	expires time.Time
}

// Open validates conf and returns a client for it. It does not connect yet.
func Open(conf Config) (*Directory, error) {
	if err := conf.Check(); err != nil {
		return nil, err
	}
	if conf.Timeout <= 0 {
		conf.Timeout = defaultTimeout
	}
	d := &Directory{conf: conf, conns: make(chan struct{}, maxConns), logins: map[digest]*login{}, swept: time.Now()}
	_, _ = rand.Read(d.key[:]) // never fails (crypto/rand)
	for _, text := range conf.Servers {
		u, _ := parseServer(text) // Check has validated it.
		d.servers = append(d.servers, &server{url: u})
	}
	return d, nil
}

// Authenticate verifies a password and returns the user's groups, as the directory spells them. It
// returns ErrWrong for invalid credentials. Any other error means that they could not be checked.
// It returns early when ctx ends.
func (d *Directory) Authenticate(ctx context.Context, name, password string) (groups []string, err error) {
	if !wellFormed(name, password) {
		return nil, ErrWrong
	}
	key := d.digest(name, password)
	l, err := d.join(key, name, password)
	if err != nil {
		return nil, err
	}
	select {
	case <-l.done:
		return l.groups, l.err
	case <-ctx.Done():
		d.leave(key, l)
		return nil, ctx.Err()
	}
}

// wellFormed reports whether the credentials may be sent to a server. An empty password must not
// be, because LDAP treats it as an unauthenticated bind, which succeeds for any name (RFC 4513,
// 5.1.2).
func wellFormed(name, password string) bool {
	return name != "" && len(name) <= maxName && utf8.ValidString(name) && password != "" && len(password) <= maxPassword
}

func (d *Directory) digest(name, password string) (sum digest) {
	h := hmac.New(sha256.New, d.key[:])
	h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(name))))
	h.Write([]byte(name))
	h.Write([]byte(password))
	h.Sum(sum[:0])
	return sum
}

// join adds the caller to the pending or cached login for key, or starts a new one.
func (d *Directory) join(key digest, name, password string) (*login, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	d.sweepLocked(now)
	if l := d.logins[key]; l != nil && (!l.finished() || now.Before(l.expires)) {
		l.waiters++
		return l, nil
	}
	if d.waiting >= maxWaiting {
		return nil, ErrBusy
	}
	ctx, cancel := context.WithCancel(context.Background())
	l := &login{cancel: cancel, waiters: 1, done: make(chan struct{})}
	d.forgetLocked(key)
	d.logins[key] = l
	d.waiting++
	// The goroutine ends on an answer, on a timeout, or when the last waiter leaves.
	go d.run(ctx, key, l, name, password)
	return l, nil
}

func (l *login) finished() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// leave removes a waiter, and cancels an unfinished login if that was the last one.
func (d *Directory) leave(key digest, l *login) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if l.waiters--; l.waiters > 0 || l.finished() {
		return
	}
	l.cancel()
	if d.logins[key] == l {
		d.forgetLocked(key)
	}
}

// size estimates the memory of the login's groups, in bytes.
func (l *login) size() (n int) {
	for _, g := range l.groups {
		n += len(g) + 16
	}
	return n
}

func (d *Directory) forgetLocked(key digest) {
	if l := d.logins[key]; l != nil && l.finished() {
		d.size -= l.size()
	}
	delete(d.logins, key)
}

// run queries the directory and publishes the result to the login's waiters.
func (d *Directory) run(ctx context.Context, key digest, l *login, name, password string) {
	defer l.cancel()
	groups, err := d.queryLimited(ctx, name, password)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting--
	l.groups, l.err = groups, err
	switch {
	case err == nil:
		l.expires = time.Now().Add(d.conf.CacheFor)
	case errors.Is(err, ErrWrong):
		l.expires = time.Now().Add(rejectionTTL)
	case d.logins[key] == l:
		d.forgetLocked(key)
	}
	close(l.done)
	if d.logins[key] == l { // It is still in the cache.
		d.size += l.size()
	}
}

// queryLimited queries the servers once fewer than maxConns queries are running. It returns ErrBusy
// if that takes longer than the timeout.
func (d *Directory) queryLimited(ctx context.Context, name, password string) ([]string, error) {
	timeout := time.NewTimer(d.conf.Timeout)
	defer timeout.Stop()
	select {
	case d.conns <- struct{}{}:
	case <-timeout.C:
		return nil, ErrBusy
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-d.conns }()
	groups, _, err := d.queryServers(ctx, name, password, false, func(Step, string) {})
	return groups, err
}

// sweepLocked periodically removes expired logins. If the cache is full, it also evicts arbitrary
// finished ones, down to three quarters of the limits.
func (d *Directory) sweepLocked(now time.Time) {
	full := len(d.logins) >= maxCached+maxWaiting || d.size >= maxGroupBytes
	if !full && now.Sub(d.swept) < sweepEvery {
		return
	}
	d.swept = now
	for key, l := range d.logins {
		if l.finished() && !now.Before(l.expires) {
			d.forgetLocked(key)
		}
	}
	for key, l := range d.logins {
		if len(d.logins) < maxCached*3/4 && d.size < maxGroupBytes*3/4 {
			break
		}
		if full && l.finished() {
			d.forgetLocked(key)
		}
	}
}
