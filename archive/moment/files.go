package moment

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/quorate/quorate/archive"
)

// This file verifies a log archive without its decryption key. It relies on unencrypted metadata:
// each base (a snapshot) and log file has a label with its checksum and last entry, and each node's
// checkpoint records how far it has archived its shards.

// FilesReport is the result of a check that needs no key.
type FilesReport struct {
	Checked   int // files that match their labels
	Unlabeled int // files without a recorded checksum, as earlier releases wrote them
	Bytes     int64
	Problems  []error
}

// counting reports the bytes that are read as progress.
type counting struct{ a *Archive }

// Open implements archive.Opener.
func (c counting) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	body, err := c.a.place.Open(ctx, name)
	if err != nil {
		return nil, err
	}
	return struct {
		io.Reader
		io.Closer
	}{trackedReader{&content{body: body, o: &c.a.o}}, body}, nil
}

// CheckFiles compares all files with the checksums recorded at writing, and checks that each shard
// has a base and an unbroken log up to its newest file. It decrypts and decodes nothing.
func (a *Archive) CheckFiles(ctx context.Context) (*FilesReport, error) {
	r := &FilesReport{Bytes: a.size()}
	a.o.Progress.Begin("verify", r.Bytes)
	last := map[archive.File]uint64{}
	var shards archive.ShardSet
	for _, g := range a.groups {
		for _, f := range slices.Concat(g.bases, g.logs) {
			if _, labeled := a.files[archive.LabelPrefix+f.name]; !labeled {
				r.Unlabeled++
				continue
			}
			label, version, err := archive.Verify(ctx, counting{a}, f.name)
			if archive.IsLost(err) {
				r.Problems = append(r.Problems, fmt.Errorf("%s: %w", f.name, err))
				continue
			} else if err != nil {
				return nil, fmt.Errorf("%s: %w", f.name, err)
			}
			r.Checked++
			last[f.File] = version.Last
			if set := archive.ShardsAt(label.Shards, endless); set.Since > shards.Since {
				shards = set
			}
		}
	}
	for _, g := range a.groups {
		if !retired(shards, g.id) {
			r.Problems = append(r.Problems, a.checkChain(g, last))
		}
	}
	if len(a.positions) == 0 && a.checkpointErr == nil && r.Checked > 0 {
		r.Problems = append(r.Problems, errors.New("the archive has no checkpoint file, so later writes may be missing"))
	}
	lost, err := a.lostFiles(ctx)
	r.Problems = append(append(r.Problems, lost...), a.missingShards(shards), a.checkpointErr, a.aboutErr)
	r.Problems = slices.DeleteFunc(r.Problems, func(err error) bool { return err == nil })
	return r, err
}

// checkChain returns an error unless the sound files, given with their last entries, reach from a
// base to the end of a shard's log.
func (a *Archive) checkChain(g *group, last map[archive.File]uint64) error {
	if len(g.logs) == 0 {
		return fmt.Errorf("shard %d has no log files", g.id)
	}
	newest := g.writers[0][len(g.writers[0])-1]
	end, sound := last[newest.File]
	if !sound {
		return fmt.Errorf("shard %d: its newest file, %s, has no matching checksum", g.id, newest.name)
	}
	if err := a.lostTail(g, restorePoint{index: end, term: newest.Term, first: newest.Index}); err != nil {
		return err
	}
	var files []archive.File
	for _, f := range slices.Concat(g.bases, g.logs) {
		files = append(files, f.File)
	}
	complete, needed, _ := archive.Chain(files, newest.File, end, func(f archive.File) (uint64, bool, error) {
		end, sound := last[f]
		return end, sound, nil
	})
	if !complete && needed > 0 { // a log from the first entry on needs no base
		return fmt.Errorf("shard %d has neither a base nor a log file with a matching checksum for entry %d", g.id, needed)
	}
	return nil
}

// size returns the bytes of all bases and log files.
func (a *Archive) size() (bytes int64) {
	for _, g := range a.groups {
		for _, f := range slices.Concat(g.bases, g.logs) {
			bytes += f.size
		}
	}
	return bytes
}
