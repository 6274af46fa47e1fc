package figures

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/quorate/quorate/internal/fsutil"
)

// This file keeps the history of metrics on disk. A series is the history of one object, such as a
// machine or a database. It has a ring buffer (Ring) for each resolution, in which a row holds the
// values of one interval.
//
// A metrics file stores one series. It has a header, and a fixed slot for each row of every ring
// except the first, which is kept in memory. The file is created at its full size, so recording
// continues if the disk fills up later. A row's slot follows from its start time, so no write
// position is stored. A row that was never written, or that a crash has torn, reads as a gap.
//
// An append-only log would need fewer seeks, but would grow until it is compacted. SQLite would add
// a second storage engine for about 400 rows.

const (
	magic       = "quorate figures 1\n"
	headBytes   = 4096
	rowHead     = 4 + 4 + 8 // checksum, seconds, start
	firstOnDisk = 1         // index of the first of Rings that is stored in the file
)

// head is a file's header. It is stored as JSON after magic, and padded with zeros to headBytes.
type head struct {
	Columns []string `json:"columns"`
	Rings   []Ring   `json:"rings"`
}

func (h *head) rowBytes() int64 { return rowHead + 8*int64(len(h.Columns)) }

// offset returns the position of h.Rings[ring] in the file. offset(len(h.Rings)) is the file's
// size.
func (h *head) offset(ring int) int64 {
	at := int64(headBytes)
	for _, r := range h.Rings[:ring] {
		at += int64(r.Rows) * h.rowBytes()
	}
	return at
}

// leaveFree is the free disk space, in bytes, below which no file is created. The rest is left to
// the databases.
const leaveFree = 100 << 20

var errLowDisk = errors.New("the disk has less than 100 MB free, which is reserved for databases")

// errBadFile is returned for a file with an invalid header.
var errBadFile = errors.New("not a metrics file, or damaged")

// file stores the rings of one series. It is opened for each call, because there may be thousands.
type file struct {
	path  string
	kind  *kind
	ready bool // the header is known to match this release
}

func (f *file) head() *head { return &head{Columns: f.kind.columns, Rings: Rings[firstOnDisk:]} }

// readHead reads and validates a file's header.
func readHead(r io.ReaderAt) (*head, error) {
	b := make([]byte, headBytes)
	if _, err := r.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if len(bytes.Trim(b, "\x00")) == 0 {
		return nil, fs.ErrNotExist // the power failed before the file reached the disk
	}
	text, ok := bytes.CutPrefix(b, []byte(magic))
	if !ok {
		return nil, errBadFile
	}
	h := &head{}
	if err := json.Unmarshal(bytes.TrimRight(text, "\x00"), h); err != nil || len(h.Columns) == 0 {
		return nil, errBadFile
	}
	for _, ring := range h.Rings {
		if ring.Rows < 1 || ring.Rows > 10_000 || ring.Seconds < 1 {
			return nil, errBadFile
		}
	}
	return h, nil
}

// prepare checks that the file exists, and converts it if its columns or rings differ from this
// release's.
func (f *file) prepare() error {
	if f.ready {
		return nil
	}
	old, err := os.Open(f.path)
	if err != nil {
		return err
	}
	defer old.Close()
	h, err := readHead(old)
	if err != nil {
		return err
	}
	if f.ready = slices.Equal(h.Columns, f.kind.columns) && slices.Equal(h.Rings, Rings[firstOnDisk:]); f.ready {
		return nil
	}
	all := make([][]row, len(Rings))
	for i, ring := range h.Rings {
		to := slices.IndexFunc(Rings, func(r Ring) bool { return r.Seconds == ring.Seconds })
		if to < firstOnDisk {
			continue
		}
		if all[to], err = readRing(old, h, i); err != nil {
			return err
		}
		for j, r := range all[to] {
			all[to][j].values = f.kind.remap(h.Columns, r.values)
		}
	}
	return f.create(all)
}

// create writes the whole file.
func (f *file) create(all [][]row) error {
	if _, _, available := disk(filepath.Dir(filepath.Dir(filepath.Dir(f.path)))); available < leaveFree {
		return errLowDisk
	}
	h := f.head()
	b := make([]byte, h.offset(len(h.Rings)))
	text, err := json.Marshal(h)
	if err != nil {
		return err
	}
	copy(b[copy(b, magic):], text)
	for ring := firstOnDisk; ring < len(all); ring++ {
		for _, r := range all[ring] {
			copy(b[f.rowOffset(h, ring, r.start):], encode(r))
		}
	}
	if err := os.MkdirAll(filepath.Dir(f.path), 0o700); err != nil {
		return err
	}
	// There is no fsync, so the file may be missing or empty after a power failure.
	o := fsutil.Options{Temp: f.path + ".new", Durability: fsutil.SyncNothing}
	if err := fsutil.WriteFile(f.path, b, o); err != nil {
		return err
	}
	f.ready = true
	return nil
}

func (f *file) rowOffset(h *head, ring int, start int64) int64 {
	r := Rings[ring]
	at := start / r.Seconds % int64(r.Rows)
	return h.offset(ring-firstOnDisk) + at*h.rowBytes()
}

// write stores a row, and creates the file if necessary.
func (f *file) write(ring int, r row) error {
	err := f.prepare()
	var w *os.File
	if err == nil {
		w, err = os.OpenFile(f.path, os.O_WRONLY, 0)
	}
	if errors.Is(err, fs.ErrNotExist) { // never created, or deleted since
		if err = f.create(nil); err == nil {
			w, err = os.OpenFile(f.path, os.O_WRONLY, 0)
		}
	}
	if err != nil {
		return err
	}
	_, err = w.WriteAt(encode(r), f.rowOffset(f.head(), ring, r.start))
	return errors.Join(err, w.Close())
}

// read returns the rows of a ring, oldest first.
func (f *file) read(ring int) ([]row, error) {
	err := f.prepare()
	var r *os.File
	if err == nil {
		r, err = os.Open(f.path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		f.ready = false
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return readRing(r, f.head(), ring-firstOnDisk)
}

func readRing(r io.ReaderAt, h *head, ring int) (all []row, err error) {
	size := int(h.rowBytes())
	b := make([]byte, h.Rings[ring].Rows*size)
	n, err := r.ReadAt(b, h.offset(ring))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	for ; n >= size; b, n = b[size:], n-size {
		if one, ok := decode(b[:size]); ok {
			all = append(all, one)
		}
	}
	slices.SortFunc(all, func(a, b row) int { return int(a.start - b.start) })
	return all, nil
}

func encode(r row) []byte {
	b := make([]byte, rowHead+8*len(r.values))
	binary.LittleEndian.PutUint32(b[4:], math.Float32bits(float32(r.seconds)))
	binary.LittleEndian.PutUint64(b[8:], uint64(r.start))
	for i, v := range r.values {
		binary.LittleEndian.PutUint64(b[rowHead+8*i:], math.Float64bits(v))
	}
	binary.LittleEndian.PutUint32(b, crc32.ChecksumIEEE(b[4:]))
	return b
}

// decode parses a row. It returns false if the slot is empty or corrupt.
func decode(b []byte) (row, bool) {
	start := int64(binary.LittleEndian.Uint64(b[8:]))
	if start <= 0 || binary.LittleEndian.Uint32(b) != crc32.ChecksumIEEE(b[4:]) {
		return row{}, false
	}
	r := row{start: start, seconds: float64(math.Float32frombits(binary.LittleEndian.Uint32(b[4:]))), values: make([]float64, (len(b)-rowHead)/8)}
	for i := range r.values {
		v := math.Float64frombits(binary.LittleEndian.Uint64(b[rowHead+8*i:]))
		if math.IsNaN(v) || math.IsInf(v, 0) {
			return row{}, false
		}
		r.values[i] = v
	}
	return r, true
}

const damaged = ".damaged"

// setAside renames an unreadable file, so that a new one can be created.
func (f *file) setAside() (string, error) {
	to := f.path + damaged
	return to, errors.Join(os.RemoveAll(to), os.Rename(f.path, to))
}
