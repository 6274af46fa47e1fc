package process

import (
	"bytes"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/journal"
)

// The log may be on a disk that hangs, or go to a pipe that nobody reads. The code that reacts to such
// a failure logs too, so a line waits only briefly to be written. If lines never waited, a crash would
// lose the last ones.

const (
	logWait        = 250 * time.Millisecond
	finalLogWait   = 5 * time.Second // At an orderly shutdown.
	maxQueuedBytes = 1 << 20
)

// logQueue writes lines in order, and keeps them in memory while its output is blocked.
type logQueue struct {
	out io.Writer

	mu      sync.Mutex
	lines   []logLine
	bytes   int
	dropped int
	drained chan struct{} // Closed when the queue is empty. Nil while it is.
}

type logLine struct {
	level hclog.Level
	text  []byte
}

// Write implements io.Writer.
func (q *logQueue) Write(line []byte) (int, error) { return q.LevelWrite(hclog.Info, line) }

// LevelWrite implements hclog.LevelWriter.
func (q *logQueue) LevelWrite(level hclog.Level, line []byte) (int, error) {
	if q.add(logLine{level, bytes.Clone(line)}) {
		go q.drain() // Ends when the queue is empty.
		q.flush(logWait)
	}
	return len(line), nil
}

// add queues a line, and reports whether the queue was idle.
func (q *logQueue) add(l logLine) (idle bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.bytes > maxQueuedBytes {
		q.dropped++
		return false
	}
	q.lines, q.bytes = append(q.lines, l), q.bytes+len(l.text)
	if idle = q.drained == nil; idle {
		q.drained = make(chan struct{})
	}
	return idle
}

func (q *logQueue) drain() {
	for lines := q.next(); lines != nil; lines = q.next() {
		for _, l := range lines {
			_, _ = journal.Write(q.out, l.level, l.text) // There is nowhere to report an error.
		}
	}
}

// next empties the queue. If it returns nil, the queue is idle.
func (q *logQueue) next() []logLine {
	q.mu.Lock()
	defer q.mu.Unlock()
	lines := q.lines
	if q.dropped > 0 {
		lines = append(lines, logLine{hclog.Warn, fmt.Appendf(nil,
			"%s [WARN]  quorate: dropped log lines while the log was blocked: count=%d\n", time.Now().Format(logTime), q.dropped)})
	}
	if q.lines, q.bytes, q.dropped = nil, 0, 0; lines == nil {
		close(q.drained)
		q.drained = nil
	}
	return lines
}

func (q *logQueue) pending() <-chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.drained
}

// flush reports whether all lines were written within the limit.
func (q *logQueue) flush(limit time.Duration) bool {
	drained := q.pending()
	if drained == nil {
		return true
	}
	select {
	case <-drained:
		return true
	case <-time.After(limit):
		return false
	}
}
