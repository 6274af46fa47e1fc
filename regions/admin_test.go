package regions

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/fsm/pieces"
)

// dumpingServer writes content as its RDB file, and then returns err.
type dumpingServer struct {
	fakeServer
	content string
	err     error
}

func (d *dumpingServer) Dump(w io.Writer) error {
	_, err := io.WriteString(w, d.content)
	return errors.Join(err, d.err)
}

func TestRemovedDataIsSavedAtomically(t *testing.T) {
	s, server := membershipOf(us), &dumpingServer{content: "complete"}
	r := newNode(t, s, server)
	if err := r.saveRemovedData(s); err != nil {
		t.Fatal(err)
	}
	server.content, server.err = "part", io.ErrShortWrite
	if err := r.saveRemovedData(s); !errors.Is(err, server.err) {
		t.Errorf("got %v, want %v", err, server.err)
	}
	path := r.opt.Config.Current().Path("given-up-us-1.rdb")
	if got, err := os.ReadFile(path); string(got) != "complete" {
		t.Errorf("after a failed attempt, the file has %q (error: %v)", got, err)
	}
	if files, err := os.ReadDir(filepath.Dir(path)); len(files) != 1 {
		t.Errorf("the directory has %v (error: %v), want one file", files, err)
	}
}

func TestJoinNoticesWritesDuringAdmission(t *testing.T) {
	for written, joins := range map[uint64]bool{0: true, 1: false} {
		var keys atomic.Uint64
		r := newNode(t, nil, &fakeServer{answer: func(_ int, _ *pieces.Question, a *pieces.Answer) {
			a.Keys = keys.Load()
		}})
		err := r.join(t.Context(), "us", listenAs(t, eu, func(string, []byte) ([]byte, error) {
			keys.Store(written)
			return json.Marshal(joinAnswer{Roster: membershipOf(eu).Roster, ID: us})
		}))
		if joined := r.membership.now().hasRegions(); joined != joins || (err == nil) != joins {
			t.Errorf("with %d keys in each shard: joined is %t (error: %v)", written, joined, err)
		}
	}
}
