package backup

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"filippo.io/age"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/tool/backup/place"
)

// VerifyOptions say what Verify does.
type VerifyOptions struct {
	From     string        // a backup or an RDB file, by a path or a URL
	More     []string      // other RDB files that belong to the first
	Against  *Access       // nil: only the source is checked
	DB       int           // the only database whose keys are looked at; -1: all
	Users    bool          // check the file of users, too, if the backup has one
	Timeout  time.Duration // for which nothing may move on a connection to where the source is
	Progress io.Writer
	// Identities open a backup that is encrypted.
	Identities []age.Identity
	// FilesOnly checks only the presence, sizes and recorded checksums of the files. It needs no
	// identity and little memory. Verified.Contents is then nil, and Against is not used.
	FilesOnly bool
	// SkipUnsupported only warns of keys that a restore would refuse, and does not compare them.
	SkipUnsupported bool
	// After is the restore that is being verified, if any. The keys that it skipped are ignored.
	After *Restored
}

// Verified is what Verify has found: the source is sound.
type Verified struct {
	Manifest *Manifest // of the backup; nil: it was an RDB file of another kind
	Bytes    int64     // of the files
	Contents *Contents
	Took     time.Duration
	Compared *Comparison // with a server; nil: with none
}

// Comparison is of the keys of a source with those of a server.
type Comparison struct {
	Keys      int64 // that were looked for
	Equal     int64
	Missing   int64
	Expired   int64 // missing because their time has come
	Different int64 // another value
	Times     int64 // the same value with another expiry
	Extra     int64 // keys of the server that the source doesn't have, except captures' streams
	// Libraries counts function libraries that a server lacks or has otherwise.
	Libraries int64
	// Examples are some of the keys that are not equal.
	Examples []string
}

// Same reports whether everything in the source is on the server as it was.
func (c *Comparison) Same() bool {
	return c.Missing == 0 && c.Different == 0 && c.Times == 0 && c.Libraries == 0
}

// Verify reads a backup or RDB file to its end, decodes every value, and checks all of it against
// checksums and manifest; with Against it looks for every key on a server or cluster.
func Verify(ctx context.Context, o VerifyOptions) (*Verified, error) {
	show := newProgress(o.Progress)
	defer show.end()
	s, err := openSources(ctx, o.From, o.More, place.Options{Timeout: o.Timeout, Say: show.say})
	if err != nil {
		return nil, err
	}
	defer s.close()
	if o.FilesOnly {
		began := time.Now()
		size, err := s.checkStored(ctx, show)
		return &Verified{Manifest: s.manifest, Bytes: size, Took: time.Since(began)}, err
	}
	if s.identities = o.Identities; o.After != nil {
		s.sums = o.After.sums
	}
	if o.Users && s.hasUsers() {
		if _, err := s.users(ctx); err != nil {
			return nil, err
		}
	}
	began := time.Now()
	v := &Verified{Bytes: s.size}
	show.begin("verify", s.size)
	var unmovable rdb.Unmovable
	if o.Against == nil {
		v.Contents, err = s.read(ctx, show, func(rec *rdb.Record, _ int64) error {
			if o.DB < 0 || o.DB == rec.DB {
				unmovable.Note(rec)
			}
			return nil
		})
	} else {
		v.Contents, v.Compared, err = compare(ctx, s, o, &unmovable, show)
	}
	if err == nil && o.After == nil {
		err = reportUnmovable(&unmovable, o.SkipUnsupported, show)
	}
	v.Manifest, v.Took = s.manifest, time.Since(began)
	return v, err
}

// compare looks for the keys of a source on a server. It lists those that cannot move there.
func compare(ctx context.Context, s *source, o VerifyOptions, unmovable *rdb.Unmovable, show *progress) (*Contents, *Comparison, error) {
	top, err := o.topology(ctx, show)
	if err != nil {
		return nil, nil, err
	}
	server, err := top.abilities(ctx)
	if err != nil {
		return nil, nil, err
	}
	c := &comparing{}
	var rules crossSlotRules
	d := &delivery{top: top, commands: compareCommands, take: c.take}
	walk, fromRedis := d.start(ctx), false
	contents, err := s.read(walk, show, func(rec *rdb.Record, size int64) error {
		if rec.Kind == rdb.AuxField && string(rec.Name) == "redis-ver" {
			fromRedis = string(rec.Text) != "7.0.15" // Quorate's files state that version.
		}
		db, wanted := target(top, rec.DB, o.DB)
		if !wanted {
			return nil
		}
		if unmovable.Note(rec); rec.Kind != rdb.KeyValue {
			return nil
		}
		it := itemOf(rec, db, size)
		if o.After != nil && o.After.omitted.of(it) != "" {
			return nil
		}
		if class := classOf(&it.value); o.After == nil && !server.holds(class) {
			unmovable.Add(rec.DB, rec.Key, server.describe(class))
			return nil
		}
		it.onRedis, it.outlines = !server.quorate, fromRedis || !server.quorate
		c.found.Keys++
		rules.check(rec, top, show)
		return d.add(walk, it)
	})
	if err = d.finish(walk, err); err != nil {
		return nil, nil, err
	}
	if err := oneDatabase(top, contents, o.DB); err != nil {
		return nil, nil, err
	}
	rules.summarize(show)
	if c.partly > 0 {
		show.warn("%d time series, t-digests or Top-K sketches were compared only in part, because Redis keeps another internal state", c.partly)
	}
	if len(contents.Libraries) > 0 {
		err = top.everywhere(ctx, func() { c.found.Libraries = 0 }, func(s *conn) error { return c.libraries(s, contents) })
		if err != nil {
			return nil, nil, err
		}
	}
	total, err := top.countKeys(ctx, o.DB, server.quorate)
	if err != nil {
		return nil, nil, err
	}
	streams, err := top.countStreams(ctx, o.DB)
	if err != nil {
		return nil, nil, err
	}
	c.found.Extra = max(0, total-streams-c.found.Equal-c.found.Different-c.found.Times)
	return contents, &c.found, nil
}

// comparing is a comparison under way.
type comparing struct {
	mu     sync.Mutex
	found  Comparison // Keys belongs to who reads the source
	partly int64      // The keys that are equal only in their outlines.
}

const examples = 5

func (c *comparing) take(_ context.Context, _ *conn, it *item, answers []answer) (done bool, err error) {
	value, time, err := it.compare(answers)
	if err != nil {
		return false, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if value == similarValue {
		value = sameValue
		c.partly++
	}
	example := ""
	switch {
	case value == sameValue && time:
		c.found.Equal++
	case value == sameValue:
		c.found.Times++
		example = "another expiry"
	case value == otherValue:
		c.found.Different++
		example = "another value"
	case it.expired():
		c.found.Expired++
	default:
		c.found.Missing++
		example = "missing"
	}
	if example != "" && len(c.found.Examples) < examples {
		c.found.Examples = append(c.found.Examples, fmt.Sprintf("%.80q: %s", it.key, example))
	}
	return true, nil
}

// libraries compares the function libraries of one server with the source's.
func (c *comparing) libraries(s *conn, contents *Contents) error {
	there, err := s.libraries()
	if err != nil {
		return err
	}
	for _, code := range contents.Libraries {
		if there[libraryName(code)] != code {
			c.found.Libraries++
		}
	}
	return nil
}

// compareCommands ask for what a comparison needs.
func compareCommands(it *item) [][][]byte {
	return [][][]byte{{[]byte("DUMP"), it.key}, {[]byte("PEXPIRETIME"), it.key}}
}

type likeness int

const (
	noValue likeness = iota
	sameValue
	similarValue // See sameOutline.
	otherValue
)

// compare compares a key with the answers to compareCommands.
func (it *item) compare(answers []answer) (value likeness, sameTime bool, err error) {
	for _, a := range answers {
		if a.err != nil {
			return noValue, false, a.err
		}
	}
	dump, at := answers[0].Text, answers[1].Int
	if dump == nil || at == -2 && it.expired() { // -2: it expired between the two commands
		return noValue, false, nil
	}
	limits := keyspace.DefaultLimits()
	theirs, err := rdb.ParseLenientDump(dump, &limits)
	if err != nil {
		return noValue, false, fmt.Errorf("read the server's data: %w", err)
	}
	value = otherValue
	if now := time.Now().UnixMilli(); digestOf(&theirs, now) == digestOf(&it.value, now) ||
		it.onRedis && redisDigestOf(&theirs, it.key, now) == redisDigestOf(&it.value, it.key, now) {
		value = sameValue
	} else if it.outlines && it.sameOutline(&theirs) {
		value = similarValue
	}
	return value, at == it.at || at == -1 && it.at == 0, nil
}

// equals reports whether the server has the key as it is. One that has expired is as it should be.
func (it *item) equals(answers []answer) (bool, error) {
	value, time, err := it.compare(answers)
	return value == sameValue && time || value == noValue && it.expired(), err
}

// expired reports whether the key has expired, or is a hash whose fields have all expired.
func (it *item) expired() bool {
	now := time.Now().UnixMilli()
	if it.at != 0 && it.at <= now {
		return true
	}
	if it.value.Kind() != keyspace.KindHash {
		return false
	}
	due, _ := it.value.Hash().CountDue(now)
	return due == it.value.Hash().Len()
}

// holds asks the server whether it has the key as it is.
func (c *conn) holds(it *item) (bool, error) {
	for _, command := range compareCommands(it) {
		c.send(command...)
	}
	if err := c.flush(); err != nil {
		return false, err
	}
	answers := make([]answer, 2)
	for i := range answers {
		answers[i].reply, answers[i].err = c.receive()
		if err := answers[i].err; err != nil && !isRefusal(err) {
			return false, err
		}
	}
	return it.equals(answers)
}

// topology returns that of the server to compare with.
func (o *VerifyOptions) topology(ctx context.Context, show *progress) (*topology, error) {
	if o.After == nil || o.After.top == nil || o.After.top.access != *o.Against {
		return discover(ctx, *o.Against, show)
	}
	o.After.top.show = show
	_ = o.After.top.refresh(ctx) // What fails is tried again.
	return o.After.top, nil
}
