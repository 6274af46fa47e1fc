// Package journal marks log lines with their severity for the systemd journal.
package journal

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"syscall"

	"github.com/hashicorp/go-hclog"
)

// The journal reads a service's output line by line, and takes a prefix such as "<4>" as the
// severity, which "journalctl -p warning" filters by. Its native socket would also accept
// structured fields. But containers and some sandboxes lack that socket, and redirecting the output
// would no longer capture the log.

// Writer returns a writer that prefixes each line with its severity if the destination is connected
// to the journal. It returns any other destination unchanged.
func Writer(to io.Writer) io.Writer {
	f, ok := to.(*os.File)
	if !ok {
		return to
	}
	at, err := f.Stat()
	if err != nil {
		return to
	}
	s, ok := at.Sys().(*syscall.Stat_t)
	if !ok || os.Getenv("JOURNAL_STREAM") != fmt.Sprintf("%d:%d", s.Dev, s.Ino) { // See systemd.exec(5).
		return to
	}
	return leveled(to)
}

// Write writes a line, and passes its level if the destination is an hclog.LevelWriter.
func Write(to io.Writer, level hclog.Level, line []byte) (int, error) {
	if l, ok := to.(hclog.LevelWriter); ok {
		return l.LevelWrite(level, line)
	}
	return to.Write(line)
}

// leveled returns a writer that puts the severity before each line of a logger.
func leveled(to io.Writer) io.Writer {
	return hclog.NewLeveledWriter(prefixWriter{to, "<6>"}, map[hclog.Level]io.Writer{
		hclog.Error: prefixWriter{to, "<3>"}, hclog.Warn: prefixWriter{to, "<4>"}, hclog.Debug: prefixWriter{to, "<7>"}, hclog.Trace: prefixWriter{to, "<7>"},
	})
}

// prefixWriter adds a fixed prefix to each line.
type prefixWriter struct {
	to     io.Writer
	prefix string
}

// Write implements io.Writer. b must consist of whole lines.
func (w prefixWriter) Write(b []byte) (int, error) {
	var all []byte
	for line := range bytes.Lines(b) {
		all = append(append(all, w.prefix...), line...)
	}
	if _, err := w.to.Write(all); err != nil {
		return 0, err
	}
	return len(b), nil
}
