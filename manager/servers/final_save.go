package servers

import (
	"io/fs"
	"os"
)

// A finalSave watches the RDB file that a stopping server writes, so that the manager does not
// kill a server that is still saving. No fixed timeout would suit all data sizes.
type finalSave struct {
	dir     string
	written int64
}

// advanced reports whether the temporary file has grown, or has been completed, since the last call.
func (s *finalSave) advanced() bool {
	dir, before := os.DirFS(s.dir), s.written
	names, _ := fs.Glob(dir, "temp-*.rdb") // The pattern is valid.
	s.written = 0
	for _, name := range names {
		if info, err := fs.Stat(dir, name); err == nil {
			s.written += info.Size()
		}
	}
	return s.written != before
}
