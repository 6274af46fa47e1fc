package archive

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/cespare/xxhash/v2"
	"github.com/klauspost/compress/zstd"
)

// This file encodes the log files of the log archive, which a point-in-time restore replays. They
// hold one shard's Raft entries, and restore points that give its commit index at a certain time.
//
// A log file is zstd-compressed text, so that an operator can read it with standard tools:
//
//	#archive 1
//	#entry <index> <term> <bytes>      followed by the entry's data; 0 bytes unless it is a command
//	#moment <Unix ms> <index>          a restore point
//
// Lines end with \r\n, and zstd adds a checksum. An entry's data is copied from the Raft log, and
// also starts with "#" (fsm/entry.go).

// Record is a Raft entry or, if At is not 0, a restore point.
type Record struct {
	Index uint64 // the entry's index, or the commit index at the restore point
	Term  uint64 // entries only
	Data  []byte // entries only; empty for a no-op; valid until the next record is read
	At    int64  // Unix ms on the clock that all nodes share
}

// Writer encodes a log file.
type Writer struct {
	z    *zstd.Encoder
	sum  *xxhash.Digest // checksum of the uncompressed text, for the zstd trailer that End builds
	line []byte
}

// NewWriter starts a log file in w.
func NewWriter(w io.Writer) (*Writer, error) {
	z, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
	if err != nil {
		return nil, err
	}
	writer := &Writer{z: z, sum: xxhash.New()}
	return writer, writer.write(fmt.Appendf(nil, "%s %d\r\n", archiveWord, Format))
}

const archiveWord, entryWord, momentWord = "#archive", "#entry", "#moment"

// Write appends a record.
func (w *Writer) Write(r Record) error {
	if r.At != 0 {
		w.line = fmt.Appendf(w.line[:0], "%s %d %d\r\n", momentWord, r.At, r.Index)
	} else {
		w.line = fmt.Appendf(w.line[:0], "%s %d %d %d\r\n", entryWord, r.Index, r.Term, len(r.Data))
	}
	if err := w.write(w.line); err != nil {
		return err
	}
	return w.write(r.Data)
}

func (w *Writer) write(b []byte) error {
	_, _ = w.sum.Write(b) // never fails
	_, err := w.z.Write(b)
	return err
}

// End flushes the records so far, and returns a trailer that turns a copy of the output into a
// complete file. It does not write the trailer, so more records may follow. A growing file is thus
// compressed only once, however often it is uploaded.
func (w *Writer) End() ([]byte, error) {
	if err := w.z.Flush(); err != nil {
		return nil, err
	}
	end := []byte{1, 0, 0} // an empty last block (RFC 8878, 3.1.1.2)
	return binary.LittleEndian.AppendUint32(end, uint32(w.sum.Sum64())), nil
}

// Close completes the file. It does not close the underlying writer.
func (w *Writer) Close() error { return w.z.Close() }

// Reader decodes a log file.
type Reader struct {
	z    *zstd.Decoder
	b    *bufio.Reader
	data bytes.Buffer
}

// ErrDamaged means that a file of the archive is corrupt, truncated or not in the expected format.
var ErrDamaged = errors.New("the file is damaged")

// NewReader reads the first line of a log file and checks its format version.
func NewReader(r io.Reader) (*Reader, error) {
	z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(8<<20), zstd.WithDecoderLowmem(true))
	if err != nil {
		return nil, err
	}
	reader := &Reader{z: z, b: bufio.NewReaderSize(z, 64<<10)}
	format, err := reader.numbers(archiveWord, 1)
	switch {
	case err != nil:
		z.Close()
		return nil, err
	case format[0] > Format:
		z.Close()
		return nil, fmt.Errorf("the archive has format %d, but this release reads format %d: use the newer release that wrote it", format[0], Format)
	}
	return reader, nil
}

// numbers parses a line that consists of word and count numbers. If word is "", it accepts the line
// of any record, and returns io.EOF if the file ends before that line.
func (r *Reader) numbers(word string, count int) ([]uint64, error) {
	line, err := r.b.ReadSlice('\n')
	if err != nil {
		if errors.Is(err, io.EOF) && len(line) == 0 && word == "" {
			return nil, io.EOF
		}
		return nil, damaged(err)
	}
	fields := bytes.Fields(line)
	if len(fields) == 0 || !bytes.HasSuffix(line, []byte("\r\n")) {
		return nil, ErrDamaged
	}
	if word == "" {
		switch string(fields[0]) {
		case entryWord:
			count = 3
		case momentWord:
			count = 2
		default:
			return nil, ErrDamaged
		}
	} else if string(fields[0]) != word {
		return nil, ErrDamaged
	}
	if len(fields) != 1+count {
		return nil, ErrDamaged
	}
	n := make([]uint64, count)
	for i := range n {
		if n[i], err = strconv.ParseUint(string(fields[1+i]), 10, 63); err != nil {
			return nil, ErrDamaged
		}
	}
	return n, nil
}

// damaged converts an early end of file or an overlong line to ErrDamaged. Other errors, including
// zstd's checksum errors, are returned unchanged.
func damaged(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, bufio.ErrBufferFull) {
		return fmt.Errorf("%w: it is truncated", ErrDamaged)
	}
	return err
}

// Next returns the next record, or io.EOF at the end.
func (r *Reader) Next() (Record, error) {
	n, err := r.numbers("", 0)
	if err != nil {
		return Record{}, err
	}
	if len(n) == 2 {
		if n[0] == 0 {
			return Record{}, ErrDamaged
		}
		return Record{At: int64(n[0]), Index: n[1]}, nil
	}
	r.data.Reset()
	// The declared length may be corrupt, so the buffer grows only as data arrives.
	if _, err := io.CopyN(&r.data, r.b, int64(n[2])); err != nil {
		return Record{}, damaged(err)
	}
	return Record{Index: n[0], Term: n[1], Data: r.data.Bytes()}, nil
}

// Close releases the decoder. It does not close the underlying reader.
func (r *Reader) Close() { r.z.Close() }
