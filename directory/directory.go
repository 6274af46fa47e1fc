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

// A program with a hundred connections logs in a hundred times when its server has come back. So logins with the same name and password
// are one question to the directory while it is under way, and for CacheFor after it was right. One that was wrong stays so for a moment
// only: long enough that a program with an old password doesn't have the directory lock its user, and not so long that anybody would
// notice who has just got a new one. An error isn't kept; see server.go for servers that don't answer.
//
// A login is known by a digest with a key of this process: neither names nor passwords are kept.

const (
	maxConns    = 16               // logins that are being asked for at the same time
	maxWaiting  = 4096             // and that wait for it
	maxKept     = 16384            // logins that are known
	maxGroups   = 32 << 20         // bytes of the names of their groups
	wrongFor    = 2 * time.Second  // how long a wrong one is
	sweepEvery  = 30 * time.Second // how often those that are over are looked for
	maxName     = 1 << 10          // bytes
	maxPassword = 64 << 10         // bytes
)

// ErrBusy is returned when too many logins wait for the directory.
var ErrBusy = errors.New("too many logins are waiting for the LDAP directory")

// Directory is a directory of users. Safe for concurrent use.
type Directory struct {
	conf    Config
	servers []*server
	conns   chan struct{} // has an element for each login that is being asked for
	key     [32]byte

	mu      sync.Mutex
	logins  map[digest]*login
	size    int // of the logins that are done
	waiting int // logins that aren't
	swept   time.Time
}

type digest [sha256.Size]byte

// login is a name with a password that somebody asks for, or has. What is behind done doesn't change when that is closed.
type login struct {
	cancel context.CancelFunc
	people int // who wait for it; guarded by Directory.mu

	done   chan struct{}
	groups []string
	err    error
	until  time.Time
}

// Open returns the directory that a configuration describes. It asks nobody yet.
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
		u, _ := parseServer(text) // Check has read it
		d.servers = append(d.servers, &server{url: u})
	}
	return d, nil
}

// Authenticate returns the groups of a user whose password is right, as the directory names them. The error is ErrWrong if the directory says
// that it isn't, and tells otherwise why nobody knows. It returns early when ctx ends.
func (d *Directory) Authenticate(ctx context.Context, name, password string) (groups []string, err error) {
	if !possible(name, password) {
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

// possible reports whether anybody can have a name and a password. An empty password is right for everybody in LDAP (RFC 4513, 5.1.2).
func possible(name, password string) bool {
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

// join returns the login, which begins if nobody has asked for it.
func (d *Directory) join(key digest, name, password string) (*login, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	now := time.Now()
	d.sweepLocked(now)
	if l := d.logins[key]; l != nil && (!l.over() || now.Before(l.until)) {
		l.people++
		return l, nil
	}
	if d.waiting >= maxWaiting {
		return nil, ErrBusy
	}
	ctx, cancel := context.WithCancel(context.Background())
	l := &login{cancel: cancel, people: 1, done: make(chan struct{})}
	d.forgetLocked(key)
	d.logins[key] = l
	d.waiting++
	// Ends when the directory has answered, its time is over or nobody waits any more.
	go d.run(ctx, key, l, name, password)
	return l, nil
}

// over reports whether the login is done.
func (l *login) over() bool {
	select {
	case <-l.done:
		return true
	default:
		return false
	}
}

// leave gives a login up if nobody else waits for it.
func (d *Directory) leave(key digest, l *login) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if l.people--; l.people > 0 || l.over() {
		return
	}
	l.cancel()
	if d.logins[key] == l {
		d.forgetLocked(key)
	}
}

// size is what a login takes, about.
func (l *login) size() (n int) {
	for _, g := range l.groups {
		n += len(g) + 16
	}
	return n
}

func (d *Directory) forgetLocked(key digest) {
	if l := d.logins[key]; l != nil && l.over() {
		d.size -= l.size()
	}
	delete(d.logins, key)
}

// run asks the directory for a login.
func (d *Directory) run(ctx context.Context, key digest, l *login, name, password string) {
	defer l.cancel()
	groups, err := d.inTurn(ctx, name, password)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting--
	l.groups, l.err = groups, err
	switch {
	case err == nil:
		l.until = time.Now().Add(d.conf.CacheFor)
	case errors.Is(err, ErrWrong):
		l.until = time.Now().Add(wrongFor)
	case d.logins[key] == l:
		d.forgetLocked(key)
	}
	close(l.done)
	if d.logins[key] == l { // nobody has given it up
		d.size += l.size()
	}
}

// inTurn asks when there is a connection for it.
func (d *Directory) inTurn(ctx context.Context, name, password string) ([]string, error) {
	patience := time.NewTimer(d.conf.Timeout)
	defer patience.Stop()
	select {
	case d.conns <- struct{}{}:
	case <-patience.C:
		return nil, ErrBusy
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-d.conns }()
	groups, _, err := d.ask(ctx, name, password, false, func(Step, string) {})
	return groups, err
}

// sweepLocked forgets logins that are over, and some that aren't if there are too many.
func (d *Directory) sweepLocked(now time.Time) {
	full := len(d.logins) >= maxKept+maxWaiting || d.size >= maxGroups
	if !full && now.Sub(d.swept) < sweepEvery {
		return
	}
	d.swept = now
	for key, l := range d.logins {
		if l.over() && !now.Before(l.until) {
			d.forgetLocked(key)
		}
	}
	for key, l := range d.logins {
		if len(d.logins) < maxKept*3/4 && d.size < maxGroups*3/4 {
			break
		}
		if full && l.over() {
			d.forgetLocked(key)
		}
	}
}
