package backup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/rdb"
)

// A capture (CHANGES CREATE) records changes of keys in a stream, which has the capture's name. A
// backup omits those streams, but stores the definitions, so that a restore can create the captures
// again. This file fetches, encodes and decodes the definitions.

// auxCapture is the auxiliary RDB field that holds one capture's definition as JSON. These fields
// are in the file that has slot 0. In the manifest, they would reveal key names of an encrypted
// backup, and earlier releases would reject the backup instead of ignoring them.
const auxCapture = "quorate-backup-capture"

// A Capture is the definition of a capture. See docs/changes.md.
type Capture struct {
	DB       int      `json:"db"`
	Name     []byte   `json:"name"`
	Prefixes [][]byte `json:"prefixes"` // Empty for all keys.
	Values   int64    `json:"values"`
	Keep     int64    `json:"keep"`

	creating, hasStream bool // Set only by listCaptures.
}

// String identifies the capture in messages.
func (c Capture) String() string { return fmt.Sprintf("%.80q in database %d", c.Name, c.DB) }

func (c Capture) hasName(db int, name []byte) bool { return c.DB == db && bytes.Equal(c.Name, name) }

func (c Capture) sameName(other Capture) bool { return c.hasName(other.DB, other.Name) }

// createCommand returns the command that creates the capture in the selected database.
func (c Capture) createCommand() []string {
	args := []string{"CHANGES", "CREATE", string(c.Name)}
	for _, prefix := range c.Prefixes {
		args = append(args, "PREFIX", string(prefix))
	}
	return append(args, "VALUES", strconv.FormatInt(c.Values, 10), "KEEP", strconv.FormatInt(c.Keep, 10))
}

// encodeCaptures returns the auxiliary fields for the definitions.
func encodeCaptures(captures []Capture) []byte {
	var e rdb.Encoder
	for _, c := range captures {
		text, _ := json.Marshal(c) // Numbers and bytes cannot fail.
		e.Aux(auxCapture, string(text))
	}
	return e.Bytes()
}

// addCapture decodes an auxiliary field. If several files define a capture, the first one counts.
func (c *Contents) addCapture(text []byte) error {
	var capture Capture
	if err := json.Unmarshal(text, &capture); err != nil {
		return fmt.Errorf("%w: invalid capture definition: %w", errDamaged, err)
	}
	if !slices.ContainsFunc(c.Captures, capture.sameName) {
		c.Captures = append(c.Captures, capture)
	}
	return nil
}

// capturesOf returns a shard's definitions, except those whose creation is unfinished.
func capturesOf(m *fsm.Machine) (captures []Capture) {
	for _, def := range m.Captures().Definitions() {
		if !def.Active {
			continue
		}
		c := Capture{DB: def.DB, Name: []byte(def.Name), Values: def.Values, Keep: def.Keep}
		for _, prefix := range def.Prefixes {
			c.Prefixes = append(c.Prefixes, []byte(prefix))
		}
		captures = append(captures, c)
	}
	return captures
}

// listCaptures returns the server's captures.
func (t *topology) listCaptures(ctx context.Context) (captures []Capture, err error) {
	var list reply
	err = t.anywhere(ctx, func(c *conn) (err error) {
		list, err = c.do("CHANGES", "LIST")
		return err
	})
	for _, r := range list.Elems {
		c := Capture{DB: int(r.Field("db").Int), Name: r.Field("name").Text, Values: r.Field("values").Int,
			Keep: r.Field("keep").Int, creating: string(r.Field("state").Text) == "creating",
			hasStream: string(r.Field("last-id").Text) != "0-0"}
		for _, prefix := range r.Field("prefixes").Elems {
			c.Prefixes = append(c.Prefixes, prefix.Text)
		}
		captures = append(captures, c)
	}
	return captures, err
}

var hasCaptures = regexp.MustCompile(`(?m)^quorate_captures:[1-9]`)

// visibleCaptures is like listCaptures, but returns none if the server or the user lacks the
// command. If INFO shows that there are captures, it warns of the given consequence.
func (t *topology) visibleCaptures(ctx context.Context, consequence string) ([]Capture, error) {
	captures, err := t.listCaptures(ctx)
	refused, ok := errors.AsType[refusal](err)
	if !ok || isPassing(err) {
		return captures, err
	}
	// In a cluster, the node that has answered may have no shard, and then reports no captures.
	if info, _ := t.access.Ask(ctx, t.of(0), "INFO", "stats"); hasCaptures.MatchString(info) {
		t.show.warn("cannot list the server's captures, so %s: %v (the user needs +changes|list)", consequence, refused)
	}
	return nil, nil
}

// fetchCaptures reads the definitions for a backup, except those whose creation is unfinished.
func (t *taking) fetchCaptures(ctx context.Context) error {
	captures, err := t.top.visibleCaptures(ctx, "the backup omits them")
	t.captures = encodeCaptures(slices.DeleteFunc(captures, func(c Capture) bool { return c.creating }))
	return err
}

// countStreams returns how many keys of database only (or of all, if it is -1) belong to captures.
func (t *topology) countStreams(ctx context.Context, only int) (n int64, err error) {
	captures, err := t.visibleCaptures(ctx, "their streams count as extra keys")
	db, _ := target(t, only, only)
	for _, c := range captures {
		if (only < 0 || c.DB == db) && c.hasStream {
			n++
		}
	}
	return n, err
}
