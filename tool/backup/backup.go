package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"filippo.io/age"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/tool/backup/place"
)

// TakeOptions say what Take does.
type TakeOptions struct {
	From  Access
	To    string // a path or a URL; see Single
	Force bool   // replace what is there
	Users bool   // take the users of ACL, too
	// Recipients are who can read the backup; nobody: it isn't encrypted.
	Recipients []age.Recipient
	Progress   io.Writer
	// ForRedis decodes a single-file backup, and warns of keys that Redis may be unable to load.
	ForRedis bool
}

const (
	// together is how many groups are fetched at the same time at the most.
	together = 4
	// patience is how long a group or a key may be tried in vain.
	patience = 60 * time.Second
	// attempts is how often a backup begins anew because slots have moved.
	attempts = 3
	// breaks is how often the transfer of a group may end in the middle.
	breaks = 10
)

// Take takes a backup of the server or cluster that From is part of.
//
// Each group's state is one to which its leader has confirmed by a majority, after it was asked,
// that it has everything that was acknowledged. Every group is a cut of its own;
// a transaction is in one group and so in the backup as a whole or not at all.
//
// Bytes of the manifest that it returns is the size of the backup, as Verify has it.
func Take(ctx context.Context, o TakeOptions) (*Manifest, error) {
	t := &taking{single: Single(o.To), dir: os.TempDir(), show: newProgress(o.Progress)}
	defer t.show.end()
	if !place.IsURL(o.To) {
		o.To = filepath.Clean(o.To)
		t.dir = filepath.Dir(o.To)
	}
	switch sealed := len(o.Recipients) > 0; {
	case o.Users && t.single:
		return nil, errUsersNoPlace
	case t.single && sealed != strings.HasSuffix(bareOf(o.To), sealedEnd):
		return nil, errSealedName
	case sealed:
		t.dir = os.TempDir() // what is spooled is in clear
	}
	var err error
	if t.to, err = openDestination(ctx, o.To, o.Force, place.Options{Timeout: o.From.Timeout, Say: t.show.say}); err != nil {
		return nil, err
	}
	return t.take(ctx, o)
}

// take takes the backup, and leaves nothing at the destination if it fails.
func (t *taking) take(ctx context.Context, o TakeOptions) (m *Manifest, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	to, show := t.to, t.show
	t.recipients = o.Recipients
	defer func() { err = errors.Join(err, to.Abort()) }()
	m = &Manifest{Format: manifestFormat, Began: time.Now().UTC().Truncate(time.Millisecond)}
	if len(t.recipients) > 0 && !t.single {
		m.Format = formatSealed
	}
	if t.top, err = discover(ctx, o.From, show); err != nil {
		return nil, err
	}
	if m.Server, m.Cluster, err = about(ctx, o.From); err != nil {
		return nil, err
	}
	if err := t.fetchCaptures(ctx); err != nil {
		return nil, err
	}
	if o.Users {
		users, err := t.top.users(ctx)
		if err == nil {
			err = t.writeUsers(users, m)
		}
		if err != nil {
			return nil, err
		}
	}
	for attempt := 1; ; attempt++ {
		show.begin("backup", 0)
		err = t.all(ctx)
		if !errors.Is(err, errMoving) || attempt == attempts {
			break
		}
		show.say("%v: starting over", err)
		t.drop()
	}
	defer t.drop()
	if err == nil && o.ForRedis && t.single {
		err = t.warnForRedis(ctx)
	}
	if err == nil {
		err = t.finish(m)
	}
	if err != nil {
		return nil, err
	}
	if err := to.Commit(); err != nil {
		return nil, err
	}
	if t.single { // its manifest couldn't know
		if m.Bytes, err = to.Size(); err != nil {
			return nil, err
		}
	}
	return m, nil
}

// about asks a server for its version and cluster.
func about(ctx context.Context, a Access) (version, cluster string, err error) {
	c, err := a.dial(ctx, a.Addr)
	if err != nil {
		return "", "", err
	}
	defer c.close()
	r, err := c.do("INFO", "server", "quorate")
	for line := range strings.Lines(string(r.Text)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		switch name {
		case "quorate_version":
			version = value
		case "cluster_id":
			cluster = value
		}
	}
	return version, cluster, err
}

// taking is a backup under way.
type taking struct {
	top    *topology
	to     destination
	single bool
	dir    string // for files without a name
	show   *progress

	recipients []age.Recipient
	captures   []byte // see encodeCaptures

	mu       sync.Mutex
	parts    []*fetched
	reserved map[uint32]bool // groups that are there or under way
}

// fetched is the file of one group, as it was fetched.
type fetched struct {
	Part
	slots     fsm.SlotSet
	head      int64 // bytes in front of the keys
	firstDB   int   // database of the first key
	libraries []string
	hidden    rdb.Encoder // the fields of package staging before the first key
	indexes   []catalog.Index
	timed     bool     // fields of hashes expire
	form      rdb.Form // which they have then
	spool     *os.File // of a backup in one file
	reserved  bool
}

var (
	errMoving    = errors.New("slots moved during the backup")
	errDuplicate = errors.New("the shard is already in the backup")
)

// all fetches groups until every slot is there.
func (t *taking) all(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for parts := -1; ; {
		have, err := t.covered()
		if err != nil {
			return err
		}
		if len(t.parts) == parts {
			return errMoving // all that came was there, and not what was asked for
		}
		parts = len(t.parts)
		first := t.top.starts(func(slot int) bool { return !have.Has(uint16(slot)) })
		if len(first) == 0 {
			return nil
		}
		var wg sync.WaitGroup
		turn := make(chan struct{}, together)
		failed := make([]error, len(first))
		for i, slot := range first {
			// Ends when the group is there or given up; waited for below.
			wg.Go(func() {
				turn <- struct{}{}
				defer func() { <-turn }()
				if failed[i] = t.group(ctx, slot); failed[i] != nil {
					cancel()
				}
			})
		}
		wg.Wait()
		if err := firstCause(failed); err != nil {
			return err
		}
	}
}

// firstCause returns an error, one that isn't of the request to stop if there is any.
func firstCause(all []error) (err error) {
	for _, e := range all {
		if e != nil && (err == nil || errors.Is(err, context.Canceled)) {
			err = e
		}
	}
	return err
}

// covered returns the slots that are there.
func (t *taking) covered() (have fsm.SlotSet, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.parts {
		for i := range have {
			if have[i]&p.slots[i] != 0 {
				return have, errMoving
			}
			have[i] |= p.slots[i]
		}
	}
	return have, nil
}

// group fetches the group that serves a slot, from whoever leads it.
func (t *taking) group(ctx context.Context, slot int) error {
	since, broken := time.Now(), 0
	addr, shown := t.top.of(slot), ""
	for {
		p, got, err := t.fetch(ctx, addr, slot)
		if got > 0 && broken < breaks { // it was there, however long that took
			since = time.Now()
			broken++
		}
		switch next, elsewhere := moved(err); {
		case err == nil:
			t.mu.Lock()
			t.parts = append(t.parts, p)
			t.mu.Unlock()
			if !p.slots.Has(uint16(slot)) {
				return fmt.Errorf("slot %d is not among the slots that %s sent: %w", slot, addr, errMoving)
			}
			return nil
		case errors.Is(err, errDuplicate):
			return nil
		case elsewhere:
			t.top.redirected(slot, next)
			addr = next
			if !again(ctx, since, patience) {
				return err
			}
		case !isPassing(err) || ctx.Err() != nil || !again(ctx, since, patience):
			return fmt.Errorf("slot %d: %w", slot, errors.Join(ctx.Err(), err))
		default:
			if text := err.Error(); text != shown {
				t.show.say("slot %d: %s: trying again", slot, text)
				shown = text
			}
			if t.top.refresh(ctx) == nil {
				addr = t.top.of(slot)
			}
		}
	}
}

// fetch fetches a group from a server. It returns how many bytes of it, or keepalives, came.
func (t *taking) fetch(ctx context.Context, addr string, slot int) (p *fetched, n int64, err error) {
	c, err := t.top.access.dial(ctx, addr)
	if err != nil {
		return nil, 0, err
	}
	defer c.close()
	if _, err := c.do("REPLCONF", "capa", "quorate-newlines", "capa", "quorate-modules", "quorate-slot", fmt.Sprint(slot)); err != nil {
		var r refusal
		if errors.As(err, &r) && strings.Contains(r.text, "Unrecognized REPLCONF option") {
			err = fmt.Errorf("the server is not Quorate, or is an old release; to back up a Redis "+
				"server, use redis-cli --rdb, whose file quorate restore accepts: %w", err)
		}
		return nil, 0, err
	}
	c.sendWords("SYNC")
	if err := c.flush(); err != nil {
		return nil, 0, err
	}
	size, err := c.bulk(func() {
		n++
		t.show.add(0, 0) // The manager stops a job that prints nothing.
	})
	if err != nil {
		return nil, n, err
	}
	t.show.add(0, size)
	p = &fetched{Part: Part{Bytes: size}}
	got := &tally{}
	defer func() {
		if err != nil { // what came counts for nothing
			t.show.add(-got.n, -size)
			t.giveUp(p)
		}
	}()
	err = p.receive(c.client, size, got, t)
	return p, got.n, err
}

// bulk reads the header of a reply that is a file. Newlines in front of it say that it is being written.
func (c *conn) bulk(alive func()) (size int64, err error) {
	c.client.SkipNewlines(alive)
	line, err := c.line()
	if err != nil {
		return 0, err
	}
	size, ok := respclient.BulkLen(line)
	if !ok {
		return 0, fmt.Errorf("%w: %.80q", errBadReply, line)
	}
	return size, nil
}

func (p *fetched) drop() {
	if p.spool != nil {
		p.spool.Close()
		p.spool = nil
	}
}

// drop forgets what was fetched.
func (t *taking) drop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.parts {
		p.drop()
	}
	t.parts, t.reserved = nil, nil
}

// finish puts the backup together out of what was fetched.
func (t *taking) finish(m *Manifest) error {
	slices.SortFunc(t.parts, func(a, b *fetched) int { return cmp.Compare(lowest(&a.slots), lowest(&b.slots)) })
	for _, p := range t.parts {
		m.Keys, m.Expires = m.Keys+p.Keys, m.Expires+p.Expires
		m.Groups = append(m.Groups, p.Part)
	}
	libraries := t.libraries()
	if t.single {
		return t.writeSingle(m, libraries)
	}
	for _, p := range t.parts {
		m.Bytes += p.Bytes
	}
	m.TookMs = time.Since(m.Began).Milliseconds()
	f, err := t.to.Create(manifestName)
	if err != nil {
		return err
	}
	_, err = f.Write(m.encode())
	return errors.Join(err, f.Close())
}

func lowest(s *fsm.SlotSet) int {
	for i := range hashslot.Count {
		if s.Has(uint16(i)) {
			return i
		}
	}
	return hashslot.Count
}
