package changes

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// writeLines writes each entry as a line of JSON.
func writeLines(out io.Writer, entries []entry) error {
	var lines bytes.Buffer
	encoder := json.NewEncoder(&lines)
	encoder.SetEscapeHTML(false)
	for _, e := range entries {
		if err := encoder.Encode(e); err != nil {
			return fmt.Errorf("entry %s: %w", e.ID, err)
		}
	}
	_, err := lines.WriteTo(out)
	return err
}

// isClosedPipe reports whether out has lost its reader. Without this check, a pipeline into
// "head -1" would last until the next change.
func isClosedPipe(out io.Writer) bool {
	file, ok := out.(*os.File)
	if !ok {
		return false
	}
	fds := []unix.PollFd{{Fd: int32(file.Fd()), Events: unix.POLLOUT}}
	_, err := unix.Poll(fds, 0)
	return err == nil && fds[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
}
