package fsm

import (
	"errors"
	"fmt"
	"io"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/rdb"
)

// FetchedPart is the RDB file of one shard, which WriteFile has written on another node. A node
// that has no replica of the shard fetches it in order to write an RDB file of the whole dataset.
// The keys are copied into that combined file without being decoded.
type FetchedPart struct {
	Slots     SlotSet // The slots that the file covers.
	functions []string
	indexes   []catalog.Index
	timed     bool     // Some hash fields have an expiry.
	form      rdb.Form // How that expiry is encoded. The combined file must use the same form.
	keys      *io.SectionReader
	firstDB   int // database of the first key
}

// writeKeys copies the part's keys to a file. It selects the database of the first key, because the
// part may have selected it only in its header.
func (p *FetchedPart) writeKeys(w io.Writer) error {
	var e rdb.Encoder
	e.SelectDB(p.firstDB)
	if _, err := w.Write(e.Bytes()); err != nil {
		return err
	}
	_, err := io.Copy(struct{ io.Writer }{w}, p.keys)
	return err
}

// fileEnd is the size of an RDB file's trailer: the EOF opcode and the checksum.
const fileEnd = 1 + 8

// ReadPart verifies the checksum of one shard's file, and reads the records before its keys. These
// must include the field AuxOrigin, which names the shard's slots.
func ReadPart(f io.ReaderAt, size int64) (*FetchedPart, error) {
	if err := verifyChecksum(f, size); err != nil {
		return nil, err
	}
	p, known := &FetchedPart{}, false
	d := rdb.NewDecoder(io.NewSectionReader(f, 0, size))
	d.Newer = true
	for {
		head := d.Offset()
		rec, err := d.Next()
		switch {
		case err != nil && !errors.Is(err, io.EOF):
			return nil, err
		case err != nil || rec.Kind == rdb.KeyValue:
			if !known {
				return nil, errors.New("the file doesn't say which group it is of")
			}
			p.keys = io.NewSectionReader(f, head, max(0, size-fileEnd-head))
			p.firstDB = rec.DB
			p.form, p.timed = d.Timed()
			return p, nil
		case catalog.IsIndexRecord(&rec):
			if p.indexes, err = catalog.CollectIndex(p.indexes, &rec); err != nil {
				return nil, err
			}
		case rec.Kind == rdb.FunctionLibrary:
			p.functions = append(p.functions, string(rec.Text))
		case rec.Kind == rdb.AuxField && string(rec.Name) == AuxOrigin:
			o, err := ParseOrigin(rec.Text)
			if err != nil {
				return nil, err
			}
			m := &Machine{}
			if !m.parseOwned(o.Slots) || m.owned == nil {
				return nil, fmt.Errorf("field %s: slots %.80q", AuxOrigin, o.Slots)
			}
			p.Slots, known = *m.owned, true
		}
	}
}

// verifyChecksum compares a file with the checksum at its end.
func verifyChecksum(f io.ReaderAt, size int64) error {
	if size < fileEnd {
		return errors.New("the file ends too soon")
	}
	var sum uint64
	chunk := make([]byte, 256<<10)
	for body := io.NewSectionReader(f, 0, size-8); ; {
		n, err := body.Read(chunk)
		sum = rdb.CRC64(sum, chunk[:n])
		if errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			return err
		}
	}
	var end [8]byte
	if _, err := f.ReadAt(end[:], size-8); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	for i, b := range end {
		if b != byte(sum>>(8*i)) {
			return fmt.Errorf("%w: the file came damaged", rdb.ErrChecksum)
		}
	}
	return nil
}
