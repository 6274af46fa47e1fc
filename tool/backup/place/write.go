package place

import (
	"context"
	"errors"
	"io/fs"
	"time"
)

// firstPiece is the size of a file's first pieces. The size doubles after every 1250 pieces, so
// that a file of 2 TiB has 10,000 of them and a file of up to 10 GiB needs only 16 MiB of memory. S3
// has its own rule (s3_parts.go). It is a variable for tests.
var firstPiece = 8 << 20

const (
	samePieces       = 1250
	directoryRetries = 3
	cleanupTimeout   = 15 * time.Second // Limits the cleanup after cancellation.
)

// pieceSizer is an upload that chooses the sizes of its pieces.
type pieceSizer interface {
	// pieceSize returns the size of a piece in bytes. It is called concurrently with put.
	pieceSize(number int) int
}

// pieceSize returns the size at which the piece that is being collected is full.
func (w *Writer) pieceSize() int {
	if s, ok := w.up.(pieceSizer); ok {
		return s.pieceSize(w.next.number)
	}
	return firstPiece << min(w.next.number/samePieces, 7)
}

// Writer uploads a file in pieces. It fills one piece while the previous one is being sent, so it
// buffers at most two. It is not safe for concurrent use.
type Writer struct {
	ctx      context.Context
	p        *Place
	name     string
	up       upload
	next     piece
	size     int64
	inFlight chan error // Delivers the result of the piece being sent; nil if there is none.
	spare    []byte
	err      error
	done     bool
}

// Create starts an upload. The file appears under its name only when Close commits it. Until then,
// an existing file of that name is unchanged.
func (p *Place) Create(ctx context.Context, name string) (*Writer, error) {
	up, err := p.store.begin(name)
	if err != nil {
		return nil, p.pathError("write", name, err)
	}
	return &Writer{ctx: ctx, p: p, name: name, up: up}, nil
}

// Write implements io.Writer.
func (w *Writer) Write(b []byte) (n int, err error) {
	for n < len(b) && w.err == nil {
		room := w.pieceSize() - len(w.next.bytes)
		if room == 0 {
			w.send()
			continue
		}
		part := b[n:min(len(b), n+room)]
		w.next.bytes = append(w.next.bytes, part...)
		n += len(part)
	}
	w.size += int64(n)
	return n, w.err
}

// send waits for the previous piece, and then starts to upload the buffered one.
func (w *Writer) send() {
	if w.wait(); w.err != nil {
		return
	}
	now, result := w.next, make(chan error, 1)
	w.next = piece{number: now.number + 1, at: now.at + int64(len(now.bytes)), bytes: w.spare[:0]}
	w.spare, w.inFlight = now.bytes, result
	// Ends after sending its result, which wait receives.
	go func() { result <- w.p.withRetries(w.ctx, "write", w.name, func() error { return w.put(now) }) }()
}

// put sends a piece. The first one creates the directory if necessary. Another client that closes
// the location may remove the directory before the file is in it, so that case is retried.
func (w *Writer) put(p piece) error {
	err := w.up.put(w.ctx, p)
	for i := 0; i < directoryRetries && p.number == 0 && errors.Is(err, fs.ErrNotExist); i++ {
		err = w.up.put(w.ctx, p)
	}
	return err
}

func (w *Writer) wait() {
	if w.inFlight != nil {
		w.err = errors.Join(w.err, <-w.inFlight)
		w.inFlight = nil
	}
}

// Size returns the number of bytes written.
func (w *Writer) Size() int64 { return w.size }

// Close uploads the remaining data and commits the file. After an error it aborts the upload, but
// the file may still have been committed if only the server's reply was lost.
func (w *Writer) Close() error {
	if w.done {
		return w.err
	}
	if w.err == nil {
		w.next.last = true
		w.send()
	}
	if w.wait(); w.err == nil {
		w.err = w.p.withRetries(w.ctx, "write", w.name, func() error { return w.up.finish(w.ctx, w.size) })
	}
	if w.err != nil {
		if err := w.Abort(); err != nil {
			w.p.o.Say("warning: a partial upload may remain: %v", err)
		}
		return w.err
	}
	w.done = true
	return nil
}

// Abort discards the upload. It does nothing after Close.
func (w *Writer) Abort() error {
	if w.done {
		return nil
	}
	w.done = true
	w.wait()
	if w.err == nil {
		w.err = errors.New("the upload was aborted")
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.ctx), cleanupTimeout)
	defer cancel()
	if err := w.up.abort(ctx); err != nil {
		return w.p.pathError("clean up", w.name, err)
	}
	return nil
}
