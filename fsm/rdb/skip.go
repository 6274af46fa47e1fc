package rdb

import (
	"encoding/binary"
	"errors"
	"io"

	"github.com/quorate/quorate/fsm/keyspace"
)

// This file skips values that Quorate does not support in another server's RDB file, such as those
// of unknown modules, so that the caller can report their keys and read the rest.
//
// Values have no length prefix, so a decoder can only skip one whose structure it knows.

// typeArray is the array of Redis 8.8.
const typeArray = 28

// valueOrSkip reads a value into rec. If the value is unsupported but can be skipped, it turns rec
// into an UnsupportedKey record.
func (d *Decoder) valueOrSkip(valueType byte, rec *Record) (err error) {
	if valueType == typeArray && d.byRedis {
		rec.Kind, rec.Name = UnsupportedKey, []byte("array")
		return d.skipArray()
	}
	var id uint64
	if valueType == typeModule2 {
		id = d.src.peekModuleID()
	}
	rec.Value, err = d.value(valueType)
	if id == 0 || !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	rec.Kind, rec.Name = UnsupportedKey, []byte(moduleName(id))
	if keyspace.ObjectTypeByID(id) != nil {
		return nil // objectValue consumes a value that its type declines.
	}
	return d.skipModuleValue()
}

// peekModuleID returns the module ID that comes next without consuming it, or 0 if there is none.
func (s *source) peekModuleID() uint64 {
	const size = 9
	if have := len(s.buf) - s.pos; have < size && s.eof == nil {
		s.sum()
		s.before += int64(s.pos)
		copy(s.buf, s.buf[s.pos:])
		n, err := io.ReadFull(s.r, s.buf[have:size])
		s.buf, s.pos, s.summed, s.eof = s.buf[:have+n], 0, 0, err
	}
	if b := s.buf[s.pos:]; len(b) >= size && b[0] == len64 {
		return binary.BigEndian.Uint64(b[1:])
	}
	return 0
}

// skipModuleValue consumes the items that follow a module ID.
func (d *Decoder) skipModuleValue() (err error) {
	var item []byte
	for more := true; more && err == nil; {
		item, more, err = d.appendItem(item[:0])
	}
	return err
}

// skipArray consumes an array: the number of elements, an optional insert position, and each
// element's index, tag and value. The layout is that observed in DUMP payloads of Redis 8.8.
func (d *Decoder) skipArray() error {
	const tagString, tagInteger, tagFloat, tagShortString = 0, 1, 2, 3
	var n, hasPosition, index, tag uint64
	err := d.counts(&n, &hasPosition)
	if err == nil && hasPosition != 0 {
		err = d.counts(&index)
	}
	for ; n > 0 && err == nil; n-- {
		switch err = d.counts(&index, &tag); {
		case err != nil:
		case tag == tagString, tag == tagShortString:
			_, err = d.text(&d.room)
		case tag == tagInteger, tag == tagFloat:
			_, err = d.src.uint64()
		default:
			err = d.unsupported("an array with an element of type %d", tag)
		}
	}
	return err
}
