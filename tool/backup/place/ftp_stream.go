package place

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/textproto"
	"strings"

	"github.com/jlaffaye/ftp"
)

// Backup files are uploaded while they are being produced, in pieces of several MiB that are
// buffered in memory. A large file normally goes to an FTP server in one transfer per piece, with
// REST and STOR. The server acknowledges each piece, so after a broken connection only one piece is
// sent again.
//
// Some servers refuse to restart uploads, among them ProFTPD in its default configuration. They get
// the whole file in one STOR, which cannot be resumed. Using one STOR everywhere, and REST only after
// a break, was rejected: without acknowledgements an unknown amount of data is in transit, and all of
// it would have to stay in memory.

// canRestart reports whether the server accepts REST before STOR. The first call finds out by
// writing two bytes to the temporary file, one after the other.
func (f *ftpFile) canRestart(on *ftpConn) (bool, error) {
	if known := f.d.restarts.Load(); known != nil {
		return *known, nil
	}
	file := f.d.file(on, f.temp)
	if err := on.Stor(file, strings.NewReader("?")); err != nil {
		return false, err
	}
	err := on.StorFrom(file, strings.NewReader("?"), 1)
	if err != nil && !refusesRestart(err) {
		return false, err
	}
	can := err == nil
	if can {
		size, err := on.FileSize(file)
		if err != nil && !errors.As(err, new(*textproto.Error)) {
			return false, err
		}
		can = err != nil || size == 2 // a server may accept REST and ignore it
	}
	f.d.restarts.Store(&can)
	// ProFTPD does not overwrite files either, unless AllowOverwrite is set.
	if err := on.Delete(file); err != nil && !isFileUnavailable(err) {
		return false, err
	}
	return can, nil
}

// refusesRestart reports whether err is a refusal of REST or of the STOR after it, rather than a
// failed transfer. ProFTPD replies 451.
func refusesRestart(err error) bool {
	reply, ok := err.(*textproto.Error) //nolint:errorlint // errors during the transfer are joined
	return ok && (reply.Code == ftp.StatusActionAborted || reply.Code >= 500)
}

// ftpStream is a STOR command that stays open from the first piece of a file to the last.
type ftpStream struct {
	w      *io.PipeWriter
	cancel context.CancelFunc
	done   chan struct{} // closed when the command has ended
	err    error         // its result; valid after done is closed
}

// startStream begins to upload the temporary file from its first byte.
func (f *ftpFile) startStream(ctx context.Context) *ftpStream {
	ctx, cancel := context.WithCancel(ctx)
	r, w := io.Pipe()
	s := &ftpStream{w: w, cancel: cancel, done: make(chan struct{})}
	context.AfterFunc(ctx, func() { r.CloseWithError(ctx.Err()) })
	// Owned by f. Ends after the last piece, on an error, or by stop, which waits for it.
	go func() {
		defer close(s.done)
		defer cancel()
		s.err = f.d.do(ctx, func(on *ftpConn) error { return on.Stor(f.d.file(on, f.temp), r) })
	}()
	return s
}

// stop interrupts the command if it is still running.
func (s *ftpStream) stop() {
	s.cancel()
	<-s.done
}

// putStreamed adds a piece to the file's only transfer. Only the first piece can be retried.
func (f *ftpFile) putStreamed(ctx context.Context, p piece) error {
	if p.number == 0 {
		if f.stream != nil { // the previous attempt may have left a file that cannot be overwritten
			if err := f.d.remove(ctx, f.temp); err != nil {
				return err
			}
		}
		f.stream = f.startStream(ctx)
	}
	_, err := f.stream.w.Write(p.bytes)
	if err == nil && !p.last {
		return nil
	}
	_ = f.stream.w.Close() // never fails
	<-f.stream.done
	if f.stream.err != nil {
		err = f.stream.err
	}
	if err != nil && p.number > 0 && isTemporary(err) {
		// The cause is not wrapped, so that the piece is not retried.
		return fmt.Errorf("the upload was interrupted (%s), and the server does not allow resuming it: try again, or enable restarts on the server (ProFTPD: AllowStoreRestart on)", err.Error())
	}
	return err
}
