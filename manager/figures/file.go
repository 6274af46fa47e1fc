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

// A file has a head, which says what is in it, and one place for each value of each ring but the first: that is only kept in memory. It has its full size
// from the beginning, so that a disk that fills up meanwhile stops nothing. A value's place follows from its time, so nothing has to say where a ring
// begins, and a value that was never measured, or that a crash has cut, is a gap. Two other ways were open. A log with a summary now and then is
// written with fewer seeks, but has to be cleaned up, and grows until then. SQLite would be a second storage engine in the program, for 400 rows.

const (
	magic     = "quorate figures 1\n"
	headBytes = 4096
	rowHead   = 4 + 4 + 8 // checksum, seconds, start
	firstKept = 1         // of Rings
)

// head describes a file.
type head struct {
	Columns []string `json:"columns"`
	Rings   []Ring   `json:"rings"`
}

func (h *head) rowBytes() int64 { return rowHead + 8*int64(len(h.Columns)) }

// offset returns where a ring begins; that behind the last one is the size of the file.
func (h *head) offset(ring int) int64 {
	at := int64(headBytes)
	for _, r := range h.Rings[:ring] {
		at += int64(r.Rows) * h.rowBytes()
	}
	return at
}

// leaveFree is how many bytes a disk has to have for a new file: the last ones are for databases.
const leaveFree = 100 << 20

var errNoRoom = errors.New("the disk has less than 100 MB free, which is reserved for databases")

// errForeign is returned for a file that isn't one of these.
var errForeign = errors.New("not a metrics file, or damaged")

// file keeps the rings of an object. It isn't open between two calls: there may be thousands.
type file struct {
	path  string
	kind  *kind
	ready bool // it was looked at, and has the present columns
}

func (f *file) head() *head { return &head{Columns: f.kind.columns, Rings: Rings[firstKept:]} }

// readHead reads what a file has, and refuses what can't be one.
func readHead(r io.ReaderAt) (*head, error) {
	b := make([]byte, headBytes)
	if _, err := r.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if len(bytes.Trim(b, "\x00")) == 0 {
		return nil, fs.ErrNotExist // the power failed before the disk had it
	}
	text, ok := bytes.CutPrefix(b, []byte(magic))
	if !ok {
		return nil, errForeign
	}
	h := &head{}
	if err := json.Unmarshal(bytes.TrimRight(text, "\x00"), h); err != nil || len(h.Columns) == 0 {
		return nil, errForeign
	}
	for _, ring := range h.Rings {
		if ring.Rows < 1 || ring.Rows > 10_000 || ring.Seconds < 1 {
			return nil, errForeign
		}
	}
	return h, nil
}

// prepare returns nil if the file is there with the present columns. One of an earlier release is written anew with its values.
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
	if f.ready = slices.Equal(h.Columns, f.kind.columns) && slices.Equal(h.Rings, Rings[firstKept:]); f.ready {
		return nil
	}
	all := make([][]row, len(Rings))
	for i, ring := range h.Rings {
		to := slices.IndexFunc(Rings, func(r Ring) bool { return r.Seconds == ring.Seconds })
		if to < firstKept {
			continue
		}
		if all[to], err = readRing(old, h, i); err != nil {
			return err
		}
		for j, r := range all[to] {
			all[to][j].values = f.kind.read(h.Columns, r.values)
		}
	}
	return f.create(all)
}

// create writes the whole file.
func (f *file) create(all [][]row) error {
	if _, _, available := disk(filepath.Dir(filepath.Dir(filepath.Dir(f.path)))); available < leaveFree {
		return errNoRoom
	}
	h := f.head()
	b := make([]byte, h.offset(len(h.Rings)))
	text, err := json.Marshal(h)
	if err != nil {
		return err
	}
	copy(b[copy(b, magic):], text)
	for ring := firstKept; ring < len(all); ring++ {
		for _, r := range all[ring] {
			copy(b[f.place(h, ring, r.start):], encode(r))
		}
	}
	if err := os.MkdirAll(filepath.Dir(f.path), 0o700); err != nil {
		return err
	}
	// Nobody waits for the disk: after a power failure there may be no such file, or an empty one.
	o := fsutil.Options{Temp: f.path + ".new", Durability: fsutil.SyncNothing}
	if err := fsutil.WriteFile(f.path, b, o); err != nil {
		return err
	}
	f.ready = true
	return nil
}

func (f *file) place(h *head, ring int, start int64) int64 {
	r := Rings[ring]
	at := start / r.Seconds % int64(r.Rows)
	return h.offset(ring-firstKept) + at*h.rowBytes()
}

// write keeps a value.
func (f *file) write(ring int, r row) error {
	err := f.prepare()
	var w *os.File
	if err == nil {
		w, err = os.OpenFile(f.path, os.O_WRONLY, 0)
	}
	if errors.Is(err, fs.ErrNotExist) { // also if somebody has deleted it
		if err = f.create(nil); err == nil {
			w, err = os.OpenFile(f.path, os.O_WRONLY, 0)
		}
	}
	if err != nil {
		return err
	}
	_, err = w.WriteAt(encode(r), f.place(f.head(), ring, r.start))
	return errors.Join(err, w.Close())
}

// read returns the values of a ring, the oldest first.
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
	return readRing(r, f.head(), ring-firstKept)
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

// decode reads a value; false: there is none, or not all of it.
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

// setAside renames a file that can't be read, so that another one can take its place.
func (f *file) setAside() (string, error) {
	to := f.path + damaged
	return to, errors.Join(os.RemoveAll(to), os.Rename(f.path, to))
}
