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

// A file of entries is text, compressed, so that a person can read it. An entry's own text begins with "#", too, and is that of the log
// (fsm/entry.go):
//
//	#archive 1
//	#entry <index> <term> <bytes>      and the entry. It has none if it was no command
//	#moment <Unix ms> <index>
//
// Lines end with \r\n. zstd adds a checksum.

// Record is an entry, or a moment.
type Record struct {
	Index uint64 // of the entry, or the last one that was committed at the moment
	Term  uint64 // of the entry
	Data  []byte // of the entry, valid until the next record is read; empty: it changes nothing
	At    int64  // of a moment, Unix ms by the clock that all nodes share; 0: this is an entry
}

// Writer writes a file of entries.
type Writer struct {
	z    *zstd.Encoder
	sum  *xxhash.Digest // of all text, as zstd has it at the end of a file
	line []byte
}

// NewWriter begins a file. Close ends it, and leaves w open.
func NewWriter(w io.Writer) (*Writer, error) {
	z, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
	if err != nil {
		return nil, err
	}
	writer := &Writer{z: z, sum: xxhash.New()}
	return writer, writer.write(fmt.Appendf(nil, "%s %d\r\n", beginning, Format))
}

const beginning, entryWord, momentWord = "#archive", "#entry", "#moment"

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

// End hands on all that was written so far, and returns what makes a whole file of it. More may be written behind that, instead of the end: so a
// file that grows is compressed once, however often it is sent.
func (w *Writer) End() ([]byte, error) {
	if err := w.z.Flush(); err != nil {
		return nil, err
	}
	end := []byte{1, 0, 0} // a block that is the last one, and empty (RFC 8878, 3.1.1.2)
	return binary.LittleEndian.AppendUint32(end, uint32(w.sum.Sum64())), nil
}

// Close writes what is left.
func (w *Writer) Close() error { return w.z.Close() }

// Reader reads a file of entries.
type Reader struct {
	z    *zstd.Decoder
	b    *bufio.Reader
	data bytes.Buffer
}

// ErrDamaged is returned for a file that isn't one of entries, or is damaged.
var ErrDamaged = errors.New("the file is damaged")

// NewReader reads the beginning of a file.
func NewReader(r io.Reader) (*Reader, error) {
	z, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(8<<20), zstd.WithDecoderLowmem(true))
	if err != nil {
		return nil, err
	}
	reader := &Reader{z: z, b: bufio.NewReaderSize(z, 64<<10)}
	format, err := reader.numbers(beginning, 1)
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

// numbers reads a line that has the word and so many numbers. The end of the file is one only before a line.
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

// damaged says of what the library has found that it is the file's fault, unless reading has failed.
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
	// Memory grows with what is there, and not with what the line says.
	if _, err := io.CopyN(&r.data, r.b, int64(n[2])); err != nil {
		return Record{}, damaged(err)
	}
	return Record{Index: n[0], Term: n[1], Data: r.data.Bytes()}, nil
}

// Close frees what the reader has. The file stays open.
func (r *Reader) Close() { r.z.Close() }
