package gradual

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// TestDiscard checks that a file is shortened only if nobody can read it any more.
func TestDiscard(t *testing.T) {
	const size = 3 * discardBytes
	for _, use := range []string{"none", "reader", "link"} {
		path, flags, want := filepath.Join(t.TempDir(), "f"), unix.O_PATH, int64(size)
		err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size))
		switch use {
		case "none":
			want = discardBytes
		case "reader":
			flags = os.O_RDONLY
		case "link":
			err = errors.Join(err, os.Link(path, path+"2"))
		}
		f, openErr := os.OpenFile(path, flags, 0)
		if err := errors.Join(err, openErr, Discard(path, func() error { return os.Remove(path) })); err != nil {
			t.Fatal(err)
		}
		if info, err := f.Stat(); errors.Join(err, f.Close()) != nil || info.Size() != want {
			t.Errorf("other use %q: %+v, %v; want %d bytes", use, info, err, want)
		}
	}
}
