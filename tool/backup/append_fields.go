package backup

import (
	"io"

	"github.com/quorate/quorate/fsm/rdb"
)

// This file adds metadata to a shard's RDB file while it is streamed into a backup. Backups use it
// for the definitions of change captures (CHANGES CREATE), so that a restore can recreate them.

// rdbTrailer is the size of the end marker and the checksum of an RDB file.
const rdbTrailer = 1 + 8

// appendFields copies the RDB file that write produces to w, and adds encoded auxiliary fields at
// its end. The file gets a new checksum, so write must verify the original one if it matters.
func appendFields(w io.Writer, fields []byte, write func(io.Writer) error) error {
	if len(fields) == 0 {
		return write(w)
	}
	out := rdb.NewWriter(w)
	if err := write(&trailerDropper{w: out}); err != nil {
		return err
	}
	if _, err := out.Write(fields); err != nil {
		return err
	}
	return out.Finish()
}

// A trailerDropper passes on all but the last rdbTrailer bytes.
type trailerDropper struct {
	w    io.Writer
	tail []byte
}

func (d *trailerDropper) Write(b []byte) (int, error) {
	d.tail = append(d.tail, b...)
	if n := len(d.tail) - rdbTrailer; n > 0 {
		if _, err := d.w.Write(d.tail[:n]); err != nil {
			return 0, err
		}
		d.tail = append(d.tail[:0], d.tail[n:]...)
	}
	return len(b), nil
}
