package rdb

import (
	"bytes"
	"errors"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
)

func TestSkip(t *testing.T) {
	var e Encoder
	e.Append([]byte("REDIS0014\x07\x01m"))
	e.length(ModuleID("graphdata", 3))
	e.Append(AppendStringItem(AppendDoubleItem(AppendUnsignedItem(nil, 7), 1.5), []byte("text")))
	e.length(moduleEnd)
	e.SelectDB(3)
	e.Append([]byte("\x1c\x01a\x04\x01\x09" + "\x00\x00\x08a string" + "\x01\x0112345678" +
		"\x02\x0212345678" + "\x09\x03\x01x" + "\x00\x01k\x01v"))
	var file bytes.Buffer
	w := NewWriter(&file)
	if _, err := w.Write(e.Bytes()); errors.Join(err, w.Finish()) != nil {
		t.Fatal("cannot write the file")
	}
	read := func(r io.Reader, skip bool) (u Unmovable, last string, err error) {
		d := NewDecoder(r)
		d.Lenient, d.Skip = true, skip
		for {
			rec, err := d.Next()
			if err != nil {
				return u, last, err
			}
			u.Note(&rec)
			last = string(rec.Key)
		}
	}
	b := file.Bytes()
	for _, r := range []io.Reader{bytes.NewReader(b), iotest.OneByteReader(bytes.NewReader(b))} {
		u, last, err := read(r, true)
		if err != io.EOF || last != "k" || u.String() != `graphdata: 1 ("m"); array: 1 ("a" in database 3)` {
			t.Errorf("skipped %s, last key %q: %v", &u, last, err)
		}
	}
	if _, _, err := read(bytes.NewReader(b), false); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("without Skip: %v", err)
	}
	for n := range len(b) {
		if _, _, err := read(bytes.NewReader(b[:n]), true); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("cut after %d bytes: %v", n, err)
		}
	}
}

func TestUnmovableIsBounded(t *testing.T) {
	var u Unmovable
	for i := range 10_000 {
		u.Add(0, bytes.Repeat([]byte("k"), 1000), strconv.Itoa(i%100))
	}
	text := u.String()
	if u.Count() != 10_000 || len(text) > 150_000 || !strings.Contains(text, "other types: 6800") ||
		!errors.Is(u.Err(), errors.ErrUnsupported) {
		t.Errorf("%d keys in %d bytes", u.Count(), len(text))
	}
}
