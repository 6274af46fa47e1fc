package process

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
)

// logFile is a log file that is reopened if it has been moved or deleted. It checks before each
// line, so log rotation needs no signal, as in Redis. It is safe for concurrent use.
type logFile struct {
	path string

	mu sync.Mutex
	f  *os.File
}

func openLogFile(path string) (*logFile, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	l := &logFile{path: path}
	l.f, err = l.open()
	return l, err
}

func (l *logFile) open() (*os.File, error) {
	f, err := os.OpenFile(l.path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o640)
	if err != nil {
		return nil, fmt.Errorf("Can't open the log file: %w", err)
	}
	return f, nil
}

// Write implements io.Writer. If reopening fails, it keeps writing to the old file.
func (l *logFile) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.moved() {
		if f, err := l.open(); err == nil {
			_ = l.f.Close() // nothing is buffered
			l.f = f
		}
	}
	return l.f.Write(line)
}

func (l *logFile) moved() bool {
	there, err := os.Stat(l.path)
	if err != nil {
		return os.IsNotExist(err)
	}
	here, err := l.f.Stat()
	return err == nil && here.Mode().IsRegular() && !os.SameFile(there, here)
}

// Close implements io.Closer.
func (l *logFile) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.f.Close()
}
