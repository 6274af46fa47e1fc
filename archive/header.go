package archive

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
)

// This file makes the files of a log archive describe themselves, so that a point-in-time restore
// can detect misplaced or missing ones. A base is a snapshot of one shard, and a log file contains
// its Raft entries. The archive's other metadata uses the same checksummed encoding: labels (the
// checksums of a file) and checkpoints (a node's archiving progress).

// Header is the start of a base or log file, inside any encryption. It is a skippable zstd frame
// (RFC 8878, 3.1.2), so earlier releases and the zstd program ignore it. Their files have none.
type Header struct {
	Name   string     `json:"name"`             // detects a file that was stored under another name
	About  About      `json:"about"`            // replaces a lost archive.json
	Shards []ShardSet `json:"shards,omitempty"` // oldest first; detects a shard whose files are gone
}

// ShardSet lists the shards that own slots, from a time until the next set.
type ShardSet struct {
	Since int64    `json:"since"` // Unix ms
	IDs   []uint32 `json:"ids"`
}

// ShardsAt returns the set that was valid at a time, or the oldest for an earlier time.
func ShardsAt(sets []ShardSet, at int64) (valid ShardSet) {
	for i, s := range sets {
		if i == 0 || s.Since <= at {
			valid = s
		}
	}
	return valid
}

const (
	headerMagic = 0x184D2A5A
	maxMetadata = 4 << 20 // bounds a header, label or checkpoint
)

// Frame returns the bytes with which the file starts.
func (h Header) Frame() []byte {
	text := seal(h)
	frame := binary.LittleEndian.AppendUint32(nil, headerMagic)
	return append(binary.LittleEndian.AppendUint32(frame, uint32(len(text))), text...)
}

// ReadHeader consumes the header of the named file. It returns nil if the file has none.
func ReadHeader(r *bufio.Reader, name string) (*Header, error) {
	start, err := r.Peek(8)
	if err != nil {
		return nil, damaged(err)
	}
	if magic := binary.LittleEndian.Uint32(start); magic>>4 != headerMagic>>4 {
		return nil, nil // not a skippable frame
	}
	size := int64(binary.LittleEndian.Uint32(start[4:]))
	if _, err := r.Discard(len(start)); err != nil {
		return nil, err
	}
	h := &Header{}
	if err := unseal(io.LimitReader(r, size), h); err != nil {
		return nil, err
	}
	if h.Name != name {
		return nil, fmt.Errorf("%w: it has the content of %.100q", ErrDamaged, h.Name)
	}
	return h, nil
}

// seal encodes metadata as a line of JSON, followed by a line with its SHA-256.
func seal(v any) []byte {
	text, err := json.Marshal(v)
	if err != nil {
		panic(err) // only numbers and strings
	}
	return fmt.Appendf(nil, "%s\n%x\n", text, sha256.Sum256(text))
}

// unseal decodes what seal has encoded.
func unseal(r io.Reader, v any) error {
	all, err := io.ReadAll(io.LimitReader(r, maxMetadata))
	if err != nil {
		return err
	}
	text, sum, _ := bytes.Cut(all, []byte("\n"))
	if string(sum) != fmt.Sprintf("%x\n", sha256.Sum256(text)) || json.Unmarshal(text, v) != nil {
		return fmt.Errorf("%w: its metadata has a wrong checksum", ErrDamaged)
	}
	return nil
}
