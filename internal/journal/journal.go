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

// systemd's journal takes what a service writes to its standard output and error line by line, and a number in angle brackets at the beginning as the severity:
// journalctl -p warning finds it then. The journal's own socket would take fields, too, but not every sandbox and no container has it, and a service whose
// log goes there has none if somebody sends its output elsewhere.

// Writer returns a writer for a log that goes to the journal as this process's output, so that it knows how bad each line is. Others stay as they are.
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
	if !ok || os.Getenv("JOURNAL_STREAM") != fmt.Sprintf("%d:%d", s.Dev, s.Ino) { // which systemd.exec(5) describes
		return to
	}
	return leveled(to)
}

// Write writes a line to a writer that may want to know its level, as that of Writer does.
func Write(to io.Writer, level hclog.Level, line []byte) (int, error) {
	if l, ok := to.(hclog.LevelWriter); ok {
		return l.LevelWrite(level, line)
	}
	return to.Write(line)
}

// leveled returns a writer that puts the severity before each line of a logger.
func leveled(to io.Writer) io.Writer {
	return hclog.NewLeveledWriter(severe{to, "<6>"}, map[hclog.Level]io.Writer{
		hclog.Error: severe{to, "<3>"}, hclog.Warn: severe{to, "<4>"}, hclog.Debug: severe{to, "<7>"}, hclog.Trace: severe{to, "<7>"},
	})
}

// severe puts the same before each line.
type severe struct {
	to   io.Writer
	mark string
}

// Write writes whole lines.
func (w severe) Write(b []byte) (int, error) {
	var all []byte
	for line := range bytes.Lines(b) {
		all = append(append(all, w.mark...), line...)
	}
	if _, err := w.to.Write(all); err != nil {
		return 0, err
	}
	return len(b), nil
}
