package archive

import (
	"fmt"
	"strconv"
	"strings"
)

// This file defines the file names in a log archive, which stores each shard's snapshots and Raft
// entries for point-in-time restores. A listing alone shows the shard and log index of each file.
// Names include the writer's node and term, so that a replaced primary cannot overwrite its
// successor's files. The recipients of a file are the public keys for which it is encrypted.

// AboutName is the name of the file that contains an archive's About.
const AboutName = "archive.json"

// About identifies the server that owns an archive. It contains no secrets and is never encrypted.
type About struct {
	Format    int    `json:"format"`              // format version, at most Format
	Server    string `json:"server"`              // unique ID of the server or cluster
	Cluster   bool   `json:"cluster,omitempty"`   // cluster mode
	Databases int    `json:"databases,omitempty"` // number of databases when this was written
}

// Format is the archive format version that this build writes, and the highest that it reads.
const Format = 1

// Kind distinguishes base snapshots from log files.
type Kind string

// The kinds of files. Each file belongs to one shard.
const (
	Base Kind = "base" // a snapshot of the state after an entry
	Log  Kind = "log"  // consecutive entries, and restore points
)

// File is the parsed name of a base or log file.
type File struct {
	Kind      Kind
	Group     uint32
	Index     uint64 // the last entry of a base, or the first entry of a log file
	Node      string // a prefix of the writer's node ID; see also WithKey
	Term      uint64 // the term in which that node was the shard's primary
	Encrypted bool
}

const compressed, encrypted = ".zst", ".age"

// Name returns the file's name.
func (f File) Name() string {
	name := fmt.Sprintf("%s-g%d-%016d-%s-%d%s", f.Kind, f.Group, f.Index, f.Node, f.Term, compressed)
	if f.Encrypted {
		name += encrypted
	}
	return name
}

// ParseName is the inverse of File.Name. It returns false if name is not that of a base or log
// file.
func ParseName(name string) (f File, ok bool) {
	rest, secret := strings.CutSuffix(name, encrypted)
	rest, whole := strings.CutSuffix(rest, compressed)
	words := strings.Split(rest, "-")
	if !whole || len(words) != 5 {
		return f, false
	}
	group, err1 := strconv.ParseUint(strings.TrimPrefix(words[1], "g"), 10, 32)
	index, err2 := strconv.ParseUint(words[2], 10, 64)
	term, err3 := strconv.ParseUint(words[4], 10, 64)
	f = File{Kind: Kind(words[0]), Group: uint32(group), Index: index, Node: words[3], Term: term, Encrypted: secret}
	return f, err1 == nil && err2 == nil && err3 == nil && (f.Kind == Base || f.Kind == Log) && f.Name() == name
}

const keyMarker = "_k"

// WithKey returns the file with the fingerprint of its recipients in its name. The fingerprint is
// part of the Node field, where earlier releases accept it.
func (f File) WithKey(fingerprint string) File {
	if fingerprint != "" {
		f.Node += keyMarker + fingerprint
	}
	return f
}

// Key returns the fingerprint of the file's recipients, or "" if its name has none.
func (f File) Key() string {
	_, fingerprint, _ := strings.Cut(f.Node, keyMarker)
	return fingerprint
}
