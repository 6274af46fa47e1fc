package backup

import (
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots/hashslot"
)

// topology knows which server has which hash slot. Safe for concurrent use.
type topology struct {
	access Access
	show   *progress // may be nil

	mu       sync.Mutex
	reported string // why something waits
	cluster  bool
	several  bool // databases of a cluster
	owner    [hashslot.Count]string
	known    []string // servers that may know

	replicas [hashslot.Count][]string // the other servers that have a replica

	members *plainMembers // Nil unless findPrimary has set it.
}

// discover asks a server what it is part of.
func discover(ctx context.Context, a Access, show *progress) (*topology, error) {
	t := &topology{access: a, show: show, known: []string{a.Addr}}
	err := t.await(ctx)
	if err == nil && t.isCluster() {
		t.several, err = severalDatabases(ctx, a)
	}
	return t, err
}

// await is like refresh, but waits for a server that is not ready.
func (t *topology) await(ctx context.Context) error {
	for since := time.Now(); ; {
		err := t.refresh(ctx)
		// A server that answers will be ready soon; one that doesn't may be mistyped.
		answered := isRefusal(err) || t.members != nil // findPrimary follows a first answer.
		if err == nil || !answered || !isPassing(err) || !again(ctx, since, patience) {
			return err
		}
		t.waits(since, err)
	}
}

// severalDatabases reports whether a server of a cluster has other databases than 0, and the user may select them.
func severalDatabases(ctx context.Context, a Access) (bool, error) {
	c, err := a.dial(ctx, a.Addr)
	if err != nil {
		return false, err
	}
	defer c.close()
	if err = c.enter(1); err != nil && isRefusal(err) {
		return false, nil
	}
	return err == nil, err
}

// reportAfter is how long something is tried in vain before anybody is notified.
const reportAfter = time.Second

// waits says why something has been tried in vain since then.
func (t *topology) waits(since time.Time, err error) {
	if t.show == nil || time.Since(since) < reportAfter {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if text := err.Error(); text != t.reported {
		t.reported = text
		t.show.say("%s: trying again", text)
	}
}

// refresh asks the servers that are known, one after the other, who has what.
func (t *topology) refresh(ctx context.Context) (err error) {
	var failed error
	for _, addr := range t.candidates() {
		if failed = t.ask(ctx, addr); failed == nil {
			return nil
		}
		if err == nil {
			err = failed
		}
	}
	return err
}

func (t *topology) ask(ctx context.Context, addr string) error {
	a := t.access
	a.Timeout = min(a.Timeout, 5*time.Second)
	c, err := a.dial(ctx, addr)
	if err != nil {
		return err
	}
	defer c.close()
	r, err := c.do("CLUSTER", "SLOTS")
	var refused refusal
	if errors.As(err, &refused) && strings.Contains(refused.text, "cluster support disabled") {
		return t.askPlain(c)
	}
	if err != nil {
		return err
	}
	var owner [hashslot.Count]string
	var replicas [hashslot.Count][]string
	known := []string{addr}
	for _, e := range r.Elems {
		if len(e.Elems) < 3 || len(e.Elems[2].Elems) < 2 {
			return errBadReply
		}
		at := placeOf(&e.Elems[2], addr)
		var others []string
		for i := range e.Elems[3:] {
			if n := &e.Elems[3+i]; len(n.Elems) >= 2 {
				others = append(others, placeOf(n, addr))
			}
		}
		for s := max(0, e.Elems[0].Int); s <= e.Elems[1].Int && s < hashslot.Count; s++ {
			owner[s], replicas[s] = at, others
		}
		if !slices.Contains(known, at) {
			known = append(known, at)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cluster, t.owner, t.replicas = true, owner, replicas
	for _, k := range t.known { // those of which we don't hear now may be back later
		if !slices.Contains(known, k) {
			known = append(known, k)
		}
	}
	t.known = known
	return nil
}

// placeOf returns the address of a node in the answer to CLUSTER SLOTS that addr has given: its ID where addr is no host that others
// could be at, too.
func placeOf(n *reply, addr string) string {
	host := string(n.Elems[0].Text)
	if host == "" || host == "?" {
		if _, _, err := net.SplitHostPort(addr); err != nil && len(n.Elems) > 2 {
			return string(n.Elems[2].Text)
		}
		host = hostOf(addr)
	}
	return net.JoinHostPort(host, strconv.FormatInt(n.Elems[1].Int, 10))
}

// copies reports whether a server has a replica of a slot that another one serves.
func (t *topology) copies(slot int, addr string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Contains(t.replicas[slot], addr)
}

// of returns the server that has a slot, or any if it isn't known.
func (t *topology) of(slot int) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if at := t.owner[slot]; at != "" {
		return at
	}
	return t.access.Addr
}

// slotOf returns a slot that a server has, 0 if it has none.
func (t *topology) slotOf(addr string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(0, slices.Index(t.owner[:], addr))
}

// redirected notes where a redirection led.
func (t *topology) redirected(slot int, addr string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.owner[slot] = addr
	if !slices.Contains(t.known, addr) {
		t.known = append(t.known, addr)
	}
}

func (t *topology) isCluster() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.cluster
}

// servers returns those that have slots, in the order of these.
func (t *topology) servers() (all []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, at := range t.owner {
		if at != "" && !slices.Contains(all, at) {
			all = append(all, at)
		}
	}
	return all
}

// starts returns the first slots of the runs that have one owner each, of the slots
// that want says.
func (t *topology) starts(want func(slot int) bool) (first []int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for slot := range t.owner {
		if want(slot) && (slot == 0 || !want(slot-1) || t.owner[slot] != t.owner[slot-1]) {
			first = append(first, slot)
		}
	}
	return first
}

// everywhere does something on every server that has slots, and all of it again, from begin,
// where it can't be done at the moment.
func (t *topology) everywhere(ctx context.Context, begin func(), do func(c *conn) error) error {
	for since := time.Now(); ; {
		begin()
		var passing error
		for _, at := range t.servers() {
			c, err := t.access.dial(ctx, at)
			if err == nil {
				err = do(c)
				c.close()
			}
			if err != nil && (!isPassing(err) || ctx.Err() != nil) {
				return err
			}
			if err != nil {
				passing = err
			}
		}
		if passing == nil {
			return nil
		}
		if !again(ctx, since, patience) {
			return passing
		}
		t.waits(since, passing)
		_ = t.refresh(ctx) // what fails is tried again
	}
}

// anywhere does something on one of the servers that are known, and all of it again where it
// can't be done at the moment.
func (t *topology) anywhere(ctx context.Context, do func(c *conn) error) (err error) {
	for since := time.Now(); ; {
		t.mu.Lock()
		known := slices.Clone(t.known)
		t.mu.Unlock()
		for _, at := range known {
			var c *conn
			if c, err = t.access.dial(ctx, at); err == nil {
				err = do(c)
				c.close()
			}
			if err == nil || !isPassing(err) || ctx.Err() != nil {
				return err
			}
		}
		if !again(ctx, since, patience) {
			return err
		}
		if t.waits(since, err); t.members != nil {
			_ = t.refresh(ctx) // what fails is tried again
		}
	}
}

// again waits a moment before something is tried again and reports whether there is
// time left for that.
func again(ctx context.Context, since time.Time, patience time.Duration) bool {
	if time.Since(since) > patience {
		return false
	}
	return retry.Sleep(ctx, 100*time.Millisecond)
}
