package offline

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/node/datadir"
)

func TestCloneKeepsOwnerOfOriginal(t *testing.T) {
	self := os.Geteuid()
	links := map[int]int{self: 2} // By the owner of the data directory.
	if self == 0 {
		links[1] = 1
	}
	for owner, want := range links {
		from, dir := t.TempDir(), t.TempDir()
		original := filepath.Join(from, "state.bin")
		var st unix.Stat_t
		if err := errors.Join(os.WriteFile(original, nil, 0o600), os.Chown(dir, owner, -1),
			cloneReplica(from, filepath.Join(dir, "replica"), dir), datadir.KeepOwner(dir), unix.Stat(original, &st)); err != nil {
			t.Fatal(err)
		}
		if int(st.Uid) != self || int(st.Nlink) != want {
			t.Errorf("the original has owner %d and %d links, want %d and %d", st.Uid, st.Nlink, self, want)
		}
	}
}
