package backup

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/archive/moment"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/slots/hashslot"
)

// A log archive holds snapshots and the committed Raft entries of each shard, for point-in-time
// restores. A restore point (a "moment") is a consistent position in the logs of all shards.
//
// This file converts a restore point of a log archive into an ordinary backup in a local temporary
// directory, which is then restored and verified like any other. The target can therefore have
// different shards, and is not changed until all required archive files have been checked.

// Moment describes the restore point in the manifest of a backup made from a log archive. Such a
// backup exists only while the command that created it runs.
type Moment struct {
	At int64 `json:"at"` // Unix ms
	// Later is the number of milliseconds to add to the expiry times of keys and hash fields.
	// Without it, most short-lived keys of the restore point would already have expired.
	Later int64 `json:"later,omitempty"`
}

// AsOf writes the data at restore point w as a backup into a new directory, which the caller must
// delete. Keys get the TTL that they had at that point or, if dates is set, keep their original
// expiry times.
func (a *Archive) AsOf(ctx context.Context, w moment.Wish, dates bool) (dir string, m *Manifest, err error) {
	a.show.begin("search", 0)
	found, err := a.find(ctx, w)
	if err != nil {
		return "", nil, err
	}
	if dir, err = os.MkdirTemp("", "quorate-moment-"); err != nil {
		return "", nil, err
	}
	defer func(created string) {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(created))
		}
	}(dir)
	b := &pointWriter{dir: dir, at: found.At, show: a.show}
	m = &Manifest{Format: manifestFormat, Began: time.Now().UTC().Truncate(time.Millisecond), Moment: &Moment{At: found.At}}
	if err = a.Replay(ctx, found, b.write); err == nil {
		err = b.assignSlots(a.About.Cluster)
	}
	if err != nil {
		return "", nil, err
	}
	for _, p := range b.parts {
		m.Groups = append(m.Groups, p.Part)
		m.Keys, m.Expires, m.Bytes = m.Keys+p.Keys, m.Expires+p.Expires, m.Bytes+p.Bytes
	}
	if !dates {
		m.Moment.Later = time.Now().UnixMilli() - found.At
	}
	m.TookMs = time.Since(m.Began).Milliseconds()
	return dir, m, os.WriteFile(filepath.Join(dir, manifestName), m.encode(), 0o600)
}

// archivePollInterval is the pause between two checks for a new restore point.
const archivePollInterval = time.Second

// find returns the restore point for w. An idle server records restore points only occasionally, so
// find waits if the requested time is recent and the archive has not reached it yet.
func (a *Archive) find(ctx context.Context, w moment.Wish) (*moment.Moment, error) {
	for waits := false; ; waits = true {
		found, err := a.Find(ctx, w)
		ends := new(moment.EndError)
		if ago := time.Since(time.UnixMilli(w.At)); !errors.As(err, &ends) || ago < 0 || ago > moment.Idle {
			return found, err
		}
		if !waits {
			a.show.say("the log archive has not reached that time yet: without writes, this takes up to %v", moment.Idle)
		}
		if !retry.Sleep(ctx, archivePollInterval) {
			return nil, ctx.Err()
		}
		now, err := moment.Open(ctx, archivePlace{a.place}, a.o)
		if err != nil {
			return nil, err
		}
		a.Archive = now
	}
}

// pointWriter writes the shards of a restore point into a directory.
type pointWriter struct {
	dir   string
	at    int64
	parts []*shardFile
	show  *progress
}

// shardFile is one shard's manifest entry, with the slots that the shard served.
type shardFile struct {
	Part
	serves fsm.SlotSet
	// sealed has the slots that the shard had sealed for a migration. They are restored from this
	// shard only if no other shard served them yet.
	sealed map[uint16]sealedSlot
}

// sealedSlot counts the keys of a sealed slot, and those with an expiry.
type sealedSlot struct{ keys, expires int64 }

// write writes a shard's RDB file.
func (b *pointWriter) write(s *moment.State) error {
	p := &shardFile{Part: Part{File: fmt.Sprintf("shard-%d.rdb", s.Group)}, sealed: map[uint16]sealedSlot{}}
	if serves, _ := s.Machine.Owned(); serves != nil {
		p.serves = *serves
	} else {
		p.serves.Add(0, hashslot.Count-1)
	}
	if s.Sealed != nil {
		s.Sealed.Ranges(func(first, last uint16) {
			for slot := int(first); slot <= int(last); slot++ {
				p.sealed[uint16(slot)] = sealedSlot{}
				p.serves.Remove(uint16(slot))
			}
		})
	}
	f, err := os.OpenFile(filepath.Join(b.dir, p.File), os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	sum, size := sha256.New(), &tally{}
	w := bufio.NewWriterSize(io.MultiWriter(f, sum, size, alive{b.show}), 1<<20)
	file := fsm.File{Now: b.at, Hidden: true}
	snapshot := s.Machine.BeginFile(file).Still()
	defer snapshot.Release()
	part := fsm.SnapshotPart{Snapshot: snapshot, Lock: &sync.Mutex{}, Group: s.Group}
	p.Origin = part.Origin()
	err = appendFields(w, encodeCaptures(capturesOf(s.Machine)), func(w io.Writer) error {
		return fsm.WriteFile(w, file, []fsm.SnapshotPart{part})
	})
	if err := errors.Join(err, w.Flush(), f.Close()); err != nil {
		return fmt.Errorf("shard %d: %w", s.Group, err)
	}
	p.Bytes, p.SHA256 = size.n, sumText(sum)
	b.parts = append(b.parts, p)
	return p.countSealed(f.Name())
}

// countSealed counts the keys of the sealed slots in the shard's file. The keyspace has more,
// because files omit leases, attached keys and the streams of captures.
func (p *shardFile) countSealed(path string) error {
	if len(p.sealed) == 0 {
		return nil
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	d := rdb.NewDecoder(bufio.NewReaderSize(f, 1<<20))
	d.Newer = true
	for {
		rec, err := d.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("shard %d: %w", p.Group, err)
		}
		slot := hashslot.Of(rec.Key)
		if n, sealed := p.sealed[slot]; sealed && rec.Kind == rdb.KeyValue {
			if n.keys++; rec.ExpireAt != 0 {
				n.expires++
			}
			p.sealed[slot] = n
		}
	}
}

// assignSlots decides from which shard each slot is restored, and corrects the key counts.
func (b *pointWriter) assignSlots(cluster bool) error {
	var all fsm.SlotSet
	for _, p := range b.parts {
		if !all.Join(&p.serves) {
			return errSlotOwnership
		}
	}
	served := all
	for _, p := range b.parts {
		for slot, n := range p.sealed {
			if served.Has(slot) {
				p.Keys, p.Expires = p.Keys-n.keys, p.Expires-n.expires
				continue
			}
			if all.Has(slot) { // It migrated twice, and neither shard records which seal is newer.
				return errSlotOwnership
			}
			all.Add(slot, slot)
			p.serves.Add(slot, slot)
		}
		var ranges []string
		p.serves.Ranges(func(first, last uint16) {
			ranges = append(ranges, strconv.Itoa(int(first))+"-"+strconv.Itoa(int(last)))
		})
		p.Slots = strings.Join(ranges, " ")
	}
	if !all.All() {
		if !cluster { // Only a cluster may have unassigned slots.
			return errSlotOwnership
		}
		b.show.warn("some slots had no owner at that time, so their keys are not restored: " +
			"if they were migrating, choose an earlier or later restore point")
	}
	slices.SortFunc(b.parts, func(a, b *shardFile) int { return int(int64(a.Group) - int64(b.Group)) })
	return nil
}

var errSlotOwnership = errors.New("slots were moving between shards at that time, and the log archive does not record " +
	"which shard had them: choose a restore point a few seconds earlier or later")

// bring delays a record's expiry times by m.Later, and reports whether the record should be
// restored from shard p.
func (m *Moment) bring(p *Part, rec *rdb.Record) bool {
	if rec.Kind == rdb.AuxField && string(rec.Name) == auxCapture || catalog.IsIndexRecord(rec) {
		return p.has(fsm.CatalogSlot) // Other shards may have outdated definitions.
	}
	if h, ok := staging.HiddenIn(rec); ok {
		if h.ExpireAt != 0 {
			h.ExpireAt += m.Later
			rec.Text = h.Append(nil)
		}
		return p.has(hashslot.Of(h.Key))
	}
	if rec.Kind != rdb.KeyValue {
		return true
	}
	if !p.has(hashslot.Of(rec.Key)) {
		return false
	}
	if rec.ExpireAt != 0 {
		rec.ExpireAt += m.Later
	}
	if rec.Value.Kind() == keyspace.KindHash && m.Later != 0 {
		delayFieldExpiry(rec.Value.Hash(), m.Later)
	}
	return true
}

// delayFieldExpiry adds ms to the expiry times of a hash's fields.
func delayFieldExpiry(h *keyspace.Hash, ms int64) {
	at := map[string]int64{}
	h.EachTimed(func(field, _ []byte, expireAt int64) bool {
		if expireAt != 0 {
			at[string(field)] = expireAt + ms
		}
		return true
	})
	for field, expireAt := range at {
		h.SetExpire([]byte(field), expireAt)
	}
}

// has reports whether slot is in p.Slots.
func (p *Part) has(slot uint16) bool {
	if p.slots == nil {
		p.slots = &fsm.SlotSet{}
		for r := range strings.FieldsSeq(p.Slots) {
			first, last, _ := strings.Cut(r, "-")
			from, err1 := strconv.ParseUint(first, 10, 14)
			to, err2 := strconv.ParseUint(last, 10, 14)
			if err1 == nil && err2 == nil {
				p.slots.Add(uint16(from), uint16(to))
			}
		}
	}
	return p.slots.Has(slot)
}
