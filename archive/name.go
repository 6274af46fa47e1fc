package archive

import (
	"fmt"
	"strconv"
	"strings"
)

// AboutName is the name of the file that says whose an archive is.
const AboutName = "archive.json"

// About says whose an archive is. It is never encrypted, and has nothing secret.
type About struct {
	Format    int    `json:"format"`              // of the archive: Format or less
	Server    string `json:"server"`              // an ID that all nodes of a server or cluster have, and no other one
	Cluster   bool   `json:"cluster,omitempty"`   // cluster mode
	Databases int    `json:"databases,omitempty"` // that it had in the beginning
}

// Format is that of archives which this build writes, and the highest that it reads.
const Format = 1

// Kind is what a file has.
type Kind string

// The kinds of files, each with entries of one group.
const (
	Base Kind = "base" // the state behind an entry
	Log  Kind = "log"  // entries from one on
)

// File is what a file's name says of it.
type File struct {
	Kind      Kind
	Group     uint32
	Index     uint64 // of the last entry that a base has, or the first of a log
	Node      string // who has written it: letters, digits and "_" of its ID
	Term      uint64 // in which that node led the group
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

// ParseName reads such a name, and reports whether it is one.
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
