package jobs

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
)

// maxLog is the size in bytes at which a job's log is rotated. One previous file is kept, so the
// last maxLog bytes remain available.
const maxLog = 1 << 20

const rotatedSuffix = ".1"

// boundedLog writes a job's standard error to a rotating file. It drops output that cannot be
// written, so that a full disk does not stop the job.
type boundedLog struct {
	path    string
	f       *os.File // nil if not open
	size    int64
	written atomic.Int64 // bytes, including dropped ones
}

func (l *boundedLog) Write(b []byte) (int, error) {
	all := len(b)
	l.written.Add(int64(all))
	if l.size > maxLog {
		l.close()
		_ = os.Rename(l.path, l.path+rotatedSuffix) // on failure, the next write retries
	}
	if l.f == nil {
		f, err := os.OpenFile(l.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			return all, nil
		}
		l.f, l.size = f, 0
		if at, err := f.Stat(); err == nil {
			l.size = at.Size()
		}
	}
	if len(b) > maxLog { // the end is the most useful part
		b = b[len(b)-maxLog:]
	}
	n, _ := l.f.Write(b) // errors must not stop the job
	l.size += int64(n)
	return all, nil
}

func (l *boundedLog) close() {
	if l.f != nil {
		_ = l.f.Close() // the log is best effort
		l.f = nil
	}
}

// last returns the last line of the log.
func (l *boundedLog) last() (said string, percent int) { return lastLine(filepath.Dir(l.path)) }

var percentage = regexp.MustCompile(`(\d{1,3}) ?%`)

// lastLine returns the last non-blank line of a job's log, and the last percentage in that line.
func lastLine(dir string) (said string, percent int) {
	b, err := ReadLog(dir, 4096)
	if err != nil {
		return "", 0
	}
	lines := strings.FieldsFunc(string(b), func(r rune) bool { return r == '\n' || r == '\r' })
	for len(lines) > 0 && strings.TrimSpace(lines[len(lines)-1]) == "" {
		lines = lines[:len(lines)-1]
	}
	if len(lines) == 0 {
		return "", 0
	}
	said = Clean(strings.TrimSpace(lines[len(lines)-1]))
	if all := percentage.FindAllStringSubmatch(said, -1); all != nil {
		n, _ := strconv.Atoi(all[len(all)-1][1]) // the pattern matches only digits
		percent = min(n, 100)
	}
	return said, percent
}

// ReadLog returns the end of a job's log, limited to most bytes.
func ReadLog(dir string, most int64) ([]byte, error) {
	b, err := tail(filepath.Join(dir, logFile), most)
	if err != nil || int64(len(b)) == most {
		return b, err
	}
	before, err := tail(filepath.Join(dir, logFile+rotatedSuffix), most-int64(len(b)))
	return append(before, b...), err
}

// tail returns the end of a file, or nil if the file does not exist.
func tail(path string, most int64) ([]byte, error) {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()
	at, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(f, max(0, at.Size()-most), most))
}
