package datadir

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store/checksum"
	"github.com/quorate/quorate/store/wal"
)

// Name is the name of a node's data directory, below the server's dir.
const Name = config.DataName

// Identity is what a node must never lose or share: it is written before it is
// used and read at every start.
type Identity struct {
	// Unserved is set until a new server in plain mode serves clients by itself. unserved is what it was at this start.
	Unserved bool `json:"unserved,omitempty"`
	unserved bool

	// Version is the feature level of what the node has stored (package rules): an older build refuses it.
	Version rules.Level `json:"version"`
	// Needs is the first release that knows the level, for those that don't.
	Needs   string `json:"needs,omitempty"`
	Node    string `json:"node"`    // ID of this node
	Mode    string `json:"mode"`    // "plain" or "cluster"
	Log     string `json:"log"`     // how the log is kept: see log.go
	Cluster string `json:"cluster"` // ID of the cluster, "" before this node belongs to one
	// Founding is the first map of a cluster this node founded with others: the
	// members that bootstrap the control group. nil for a node that joined.
	Founding *slots.Image `json:"founding,omitempty"`
	// Groups are the replicas that were started here. One whose files are
	// missing lost its vote and its log and must not come back under this ID.
	Groups map[uint32]bool `json:"groups"`
	// GivenUp are those that were deleted because the map took them away. They don't
	// come back either, whatever an older map says: see forget.
	GivenUp map[uint32]bool `json:"given-up,omitempty"`

	// Lives says which life the replicas of Groups have, and those of GivenUp had, where it isn't the first: see slots.Group.Life.
	Lives map[uint32]int `json:"lives,omitempty"`

	// Alone is set while the node is about to be the only one of its groups: see GoAlone.
	Alone bool `json:"alone,omitempty"`

	// Successor may have taken over from this node, and Entrusted says that this node may from its primary: see node/internal/membership/pair_handover.go.
	Successor *Successor   `json:"heir,omitempty"`
	Entrusted *Entrustment `json:"entrusted,omitempty"`

	// Beside is the RDB file, as stamp identifies it, that this node itself has begun with: it is
	// in its data.
	Beside string `json:"beside,omitempty"`

	Path  string         `json:"-"` // of its file
	State checksum.State `json:"-"` // of that, when it was read
}

// Entrustment is what a primary leaves to its replica.
type Entrustment struct {
	Index uint64 `json:"index"` // of the last entry of the primary's log
	Term  uint64 `json:"term"`  // and its term
}

// Successor is the replica that may have taken over from this node.
type Successor struct {
	Node string `json:"node"`
	Addr string `json:"addr"` // where it listens for other nodes
	Dir  string `json:"dir"`  // its data directory, for when both are on one machine
}

// Stamp distinguishes a file from a later one of the same name.
func Stamp(info fs.FileInfo) string {
	return fmt.Sprintf("%d bytes, %s", info.Size(), info.ModTime().UTC().Format(time.RFC3339Nano))
}

// NewID draws an ID of 40 hexadecimal digits.
func NewID() string {
	var b [20]byte
	_, _ = rand.Read(b[:]) // never fails (crypto/rand)
	return hex.EncodeToString(b[:])
}

// LoadIdentity reads the identity in dir or makes a new one. Where there is data there always is one: a
// new one wouldn't name it.
func LoadIdentity(dir, mode string, log hclog.Logger) (*Identity, error) {
	id, err := ReadIdentity(dir)
	if errors.Is(err, os.ErrNotExist) {
		names, err := descriptors.ReadDir(dir)
		there, lerr := wal.Exists(SharedLogDir(dir))
		if err := errors.Join(err, lerr); err != nil {
			return nil, fmt.Errorf("look for data: %w", err)
		}
		if there || slices.ContainsFunc(names, func(n os.DirEntry) bool { return strings.HasPrefix(n.Name(), GroupPrefix) }) {
			return nil, fmt.Errorf("the identity file %s is missing, so the data next to it cannot be identified: "+
				"restore the file, or wipe the whole data directory to rejoin as a new node", IdentityPath(dir))
		}
		id = &Identity{State: checksum.Right, Unserved: mode == "plain", unserved: mode == "plain", Version: rules.First, Node: NewID(), Mode: mode, Groups: map[uint32]bool{}, GivenUp: map[uint32]bool{}, Path: IdentityPath(dir)}
		return id, id.Save()
	}
	if err != nil {
		return nil, err
	}
	if id.Mode != mode {
		return nil, fmt.Errorf("the data in %s belongs to a node in %s mode: set cluster-enabled accordingly, or use another directory", dir, id.Mode)
	}
	id.unserved = id.Unserved
	if id.State == checksum.Repaired {
		log.Warn("repaired a flipped bit in the node's identity file", "file", id.Path)
		return id, id.Save()
	}
	return id, nil
}

// IdentityPath returns where a data directory has its identity.
func IdentityPath(dir string) string { return filepath.Join(dir, "node.json") }

// ReadIdentity reads the identity in dir.
func ReadIdentity(dir string) (*Identity, error) {
	id := &Identity{Path: IdentityPath(dir)}
	text, err := descriptors.ReadFile(id.Path)
	if err != nil {
		return nil, fmt.Errorf("read the node's identity: %w", err)
	}
	if id.State, err = checksum.DecodeJSON(text, id); err == nil {
		err = id.check()
	}
	if err == nil && id.Version > rules.Newest {
		return nil, &rules.UnknownError{What: "the data in " + dir, Level: id.Version, Release: id.Needs}
	}
	if err != nil {
		return nil, fmt.Errorf("the node's identity in %s is invalid: %w. Restore the file, or "+
			"wipe the whole data directory to rejoin as a new node", id.Path, err)
	}
	if id.Groups == nil {
		id.Groups = map[uint32]bool{}
	}
	if id.GivenUp == nil {
		id.GivenUp = map[uint32]bool{}
	}
	return id, nil
}

// Life returns which life this node's replica of a group has, or had if it was removed.
func (id *Identity) Life(group uint32) int { return max(id.Lives[group], 1) }

// SetLife notes which life it is from now on.
func (id *Identity) SetLife(group uint32, life int) {
	if delete(id.Lives, group); life > 1 {
		if id.Lives == nil {
			id.Lives = map[uint32]int{}
		}
		id.Lives[group] = life
	}
}

// check looks for what no release has ever written. A file without a checksum may be damaged.
func (id *Identity) check() error {
	switch {
	case id.Version < rules.First, id.Version > rules.First && id.State == checksum.Missing: // later releases add a checksum
		return fmt.Errorf("version %d is unknown", id.Version)
	case !IsID(id.Node):
		return fmt.Errorf("invalid node ID %q", id.Node)
	case id.Mode != "plain" && id.Mode != "cluster":
		return fmt.Errorf("invalid mode %q", id.Mode)
	case id.Log != "" && id.Log != LogShared && id.Log != LogBolt:
		return fmt.Errorf("invalid log store %q", id.Log)
	case id.Cluster != "" && !IsID(id.Cluster):
		return fmt.Errorf("invalid cluster ID %q", id.Cluster)
	case id.Founding != nil && (id.Founding.Cluster != id.Cluster || id.Founding.Founded[id.Node] == ""):
		return errors.New("this node is not among the founders of its cluster")
	}
	for group := range id.Groups {
		if id.GivenUp[group] {
			return fmt.Errorf("shard %d is listed as both present and removed", group)
		}
	}
	for group, life := range id.Lives {
		if life < 2 || !id.Groups[group] && !id.GivenUp[group] {
			return fmt.Errorf("invalid incarnation %d of shard %d", life, group)
		}
	}
	return nil
}

// IsID reports whether newID could have drawn an ID.
func IsID(s string) bool {
	b, err := hex.DecodeString(s)
	return err == nil && len(b) == 20 && strings.ToLower(s) == s
}

// Save writes the identity so that a crash leaves the old or the new one.
func (id *Identity) Save() error {
	text, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return err
	}
	return WriteFile(id.Path, checksum.AddJSON(text))
}

// BeganUnserved reports whether the node had not served clients by itself before this start: see Unserved.
func (id *Identity) BeganUnserved() bool { return id.unserved }

// TakeUnsigned reports whether the identity was read from a file without a checksum, as earlier releases have written it, and
// from now on counts it as right.
func (id *Identity) TakeUnsigned() bool {
	missing := id.State == checksum.Missing
	if missing {
		id.State = checksum.Right
	}
	return missing
}
