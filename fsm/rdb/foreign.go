package rdb

import (
	"errors"
	"io"

	"github.com/quorate/quorate/fsm/keyspace"
)

// ReadForeign reads an RDB file that may come from Redis or a compatible server. It calls visit
// with each record and its size in the file, and stops if visit returns an error. A record is only
// valid during the call.
func ReadForeign(r io.Reader, visit func(rec *Record, size int64) error) error {
	limits := keyspace.DefaultLimits()
	d := NewDecoder(r)
	d.Limits, d.Lenient, d.Borrow = &limits, true, true
	for {
		before := d.Offset()
		rec, err := d.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, ErrEmptyKey):
			continue // an old bug of Redis; it ignores such keys as well
		case err != nil:
			return err
		}
		if err := visit(&rec, d.Offset()-before); err != nil {
			return err
		}
	}
}
