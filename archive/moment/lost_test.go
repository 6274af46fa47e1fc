package moment

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/archive"
)

// TestLostFiles: a label without its file is reported if the file was written, and not if its
// writer may have crashed between the two.
func TestLostFiles(t *testing.T) {
	file := func(kind archive.Kind, index, term uint64) string {
		return archive.File{Kind: kind, Group: 1, Index: index, Node: "n", Term: term}.Name()
	}
	label := func(name string, stored bool, last uint64) []byte {
		versions := []archive.Version{{Last: last - 1}, {Last: last}}
		return archive.Label{Header: archive.Header{Name: name}, Versions: versions, Stored: stored}.Encode()
	}
	gone, other := file(archive.Log, 1, 2), file(archive.Log, 1, 1)
	checkpoint := archive.Checkpoint{Name: archive.CheckpointName("n"), Shards: []archive.Position{{Shard: 1, Log: gone}}}
	for name, c := range map[string]struct {
		stored, lost bool
		files, later memory // later changes the archive after the listing; nil deletes a file
	}{
		"its label says so":          {stored: true, lost: true},
		"a checkpoint names it":      {lost: true, files: memory{checkpoint.Name: checkpoint.Encode()}},
		"its writer continued":       {lost: true, files: memory{file(archive.Log, 30, 2): nil}},
		"the next primary continued": {lost: true, files: memory{file(archive.Log, 21, 3): nil}},
		"the next file is lost too": {lost: true, files: memory{
			archive.LabelPrefix + file(archive.Log, 21, 2): label(file(archive.Log, 21, 2), true, 40)}},
		"a crash":                    {},
		"a crash, and a repetition":  {files: memory{file(archive.Log, 1, 3): nil}},
		"a crash, and a new base":    {files: memory{file(archive.Log, 21, 3): nil, file(archive.Base, 20, 3): nil}},
		"another file was continued": {files: memory{file(archive.Log, 21, 3): nil, other: nil, archive.LabelPrefix + other: label(other, true, 20)}},
		"written since the listing":  {stored: true, later: memory{gone: {1}}},
		"expired during the listing": {stored: true, later: memory{archive.LabelPrefix + gone: nil}},
	} {
		m := memory{archive.AboutName: []byte("{}"), archive.LabelPrefix + gone: label(gone, c.stored, 20), file(archive.Log, 100, 9): nil}
		for name, content := range c.files {
			m[name] = content
		}
		a := open(t, m)
		for name, content := range c.later {
			if m[name] = content; content == nil {
				delete(m, name)
			}
		}
		r, err := a.CheckFiles(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(fmt.Sprint(r.Problems), gone+" is missing") != c.lost {
			t.Errorf("%s: %v, want lost: %v", name, r.Problems, c.lost)
		}
	}
}
