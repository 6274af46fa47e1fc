package archive

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
)

// The log archive stores snapshots (bases) and log files of each shard for point-in-time restores,
// optionally encrypted with age. This file checks that they are intact and have no gaps.
//
// A label is a small unencrypted file beside each base and log file. It lets a server, which has no
// secret key, check what it has written. A checksum inside the file would save a request, but age
// allows no trailing data, and its header cannot carry a checksum of its own MAC.

// LabelPrefix is put before a file's name to form the name of its label. Unlike a suffix, it keeps
// labels out of the patterns base-* and log-* in users' scripts.
const LabelPrefix = "label-"

// Label records the checksums of a file as it is stored.
type Label struct {
	Header
	// Versions lists the contents that the file may have. A log file is replaced as it grows, and
	// its label is written first, so a crash between the two leaves an earlier version.
	Versions []Version `json:"versions"`
	// Stored is set if a version of the log file was stored before this label was written.
	Stored bool `json:"stored,omitempty"`
}

// Version is one content of a file.
type Version struct {
	SHA256 string `json:"sha256"`
	Last   uint64 `json:"last"` // the last log entry that it covers
}

// Encode returns the content of the label's file.
func (l Label) Encode() []byte { return seal(l) }

// Opener reads the files of an archive. A missing file is an fs.ErrNotExist.
type Opener interface {
	Open(ctx context.Context, name string) (io.ReadCloser, error)
}

// readMetadata decodes a label or a checkpoint.
func readMetadata(ctx context.Context, p Opener, name string, v any) error {
	r, err := p.Open(ctx, name)
	if err != nil {
		return err
	}
	return errors.Join(unseal(r, v), r.Close())
}

// ReadLabel returns the label of the named file.
func ReadLabel(ctx context.Context, p Opener, name string) (l Label, err error) {
	if err = readMetadata(ctx, p, LabelPrefix+name, &l); err == nil && l.Name != name {
		err = fmt.Errorf("%w: it describes %.100q", ErrDamaged, l.Name)
	}
	if err != nil {
		return l, fmt.Errorf("its label: %w", err)
	}
	return l, nil
}

// IsLost reports whether an error means that a file is missing or damaged, as opposed to a failure
// of the storage that may pass.
func IsLost(err error) bool { return errors.Is(err, ErrDamaged) || errors.Is(err, fs.ErrNotExist) }

// Verify compares a file with its label, and returns the version that it has.
func Verify(ctx context.Context, p Opener, name string) (Label, Version, error) {
	// A writer may replace a log file many times during a slow read, so a mismatch only counts if
	// the file has not changed.
	for previous, attempts := "", 0; ; attempts++ {
		r, err := p.Open(ctx, name)
		if err != nil {
			return Label{}, Version{}, err
		}
		hash := sha256.New()
		_, err = io.Copy(hash, r)
		if err = errors.Join(err, r.Close()); err != nil {
			return Label{}, Version{}, err
		}
		l, err := ReadLabel(ctx, p, name)
		if err != nil {
			return Label{}, Version{}, err
		}
		sum := hex.EncodeToString(hash.Sum(nil))
		if i := slices.IndexFunc(l.Versions, func(v Version) bool { return v.SHA256 == sum }); i >= 0 {
			return l, l.Versions[i], nil
		}
		if sum == previous || attempts == 5 {
			return l, Version{}, fmt.Errorf("%w: its checksum differs from the one recorded at writing", ErrDamaged)
		}
		previous = sum
	}
}

// Chain searches the files of one shard for a base, and for log files that connect it with the log
// file newest. Only files with the key of newest count, and only bases up to the entry upTo. sound
// returns the last entry of a file, or false if it is unusable. If there is no chain, a new base
// must cover at least the entry needed.
func Chain(files []File, newest File, upTo uint64, sound func(File) (uint64, bool, error)) (complete bool, needed uint64, err error) {
	files = slices.DeleteFunc(slices.Clone(files), func(f File) bool {
		return f.Encrypted != newest.Encrypted || f.Key() != newest.Key() || f.Term > newest.Term
	})
	slices.SortFunc(files, func(a, b File) int { return cmp.Or(cmp.Compare(b.Index, a.Index), cmp.Compare(b.Term, a.Term)) })
	start := newest.Index
	gaps := map[File]bool{} // writers, by node and term, whose earlier files cannot reach start
	for _, f := range files {
		writer := File{Node: f.Node, Term: f.Term}
		if f.Kind != Log || f.Index >= start || gaps[writer] {
			continue
		}
		if found, err := hasBase(files, start, upTo, sound); found || err != nil {
			return found, 0, err
		}
		upTo = min(upTo, max(start, 2)-2) // the bases above this were tried
		last, ok, err := sound(f)
		if err != nil {
			return false, 0, err
		}
		if ok && last+1 >= start {
			start = f.Index
		} else {
			gaps[writer] = true
		}
	}
	found, err := hasBase(files, start, upTo, sound)
	return found, max(start, 1) - 1, err
}

// hasBase reports whether there is a sound base that the entries from start on continue.
func hasBase(files []File, start, upTo uint64, sound func(File) (uint64, bool, error)) (bool, error) {
	for _, f := range files {
		if f.Index+1 < start {
			break // they are sorted
		}
		if f.Kind == Base && f.Index <= upTo {
			if _, ok, err := sound(f); ok || err != nil {
				return ok, err
			}
		}
	}
	return false, nil
}
