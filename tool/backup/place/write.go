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
	farewell         = 15 * time.Second // for cleaning up after a request to stop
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

// Writer writes a file. While a piece is under way the next one is collected: that is all that it has in memory. One goroutine uses it.
type Writer struct {
	ctx    context.Context
	p      *Place
	name   string
	up     upload
	next   piece
	size   int64
	flying chan error // the result of the piece that is under way; nil: there is none
	spare  []byte
	err    error
	done   bool
}

// Create begins a file, which is there under its name, as a whole, when Close has returned nil. Until then one of that name stays.
func (p *Place) Create(ctx context.Context, name string) (*Writer, error) {
	up, err := p.store.begin(name)
	if err != nil {
		return nil, p.fault("write", name, err)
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

// send sends what was collected once the piece before is there.
func (w *Writer) send() {
	if w.wait(); w.err != nil {
		return
	}
	now, result := w.next, make(chan error, 1)
	w.next = piece{number: now.number + 1, at: now.at + int64(len(now.bytes)), bytes: w.spare[:0]}
	w.spare, w.flying = now.bytes, result
	// Ends with its result, which wait takes.
	go func() { result <- w.p.again(w.ctx, "write", w.name, func() error { return w.put(now) }) }()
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
	if w.flying != nil {
		w.err = errors.Join(w.err, <-w.flying)
		w.flying = nil
	}
}

// Size returns how much was written.
func (w *Writer) Size() int64 { return w.size }

// Close sends the rest and has the file appear. If it fails nothing has.
func (w *Writer) Close() error {
	if w.done {
		return w.err
	}
	if w.err == nil {
		w.next.last = true
		w.send()
	}
	if w.wait(); w.err == nil {
		w.err = w.p.again(w.ctx, "write", w.name, func() error { return w.up.finish(w.ctx, w.size) })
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

// Abort leaves nothing of the file, unless Close has succeeded.
func (w *Writer) Abort() error {
	if w.done {
		return nil
	}
	w.done = true
	w.wait()
	if w.err == nil {
		w.err = errors.New("the upload was aborted")
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(w.ctx), farewell)
	defer cancel()
	if err := w.up.abort(ctx); err != nil {
		return w.p.fault("clean up", w.name, err)
	}
	return nil
}
