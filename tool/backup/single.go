package backup

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/rdb"
)

// writeSingle writes the shards as one file. It copies each shard's keys without decoding them.
func (t *taking) writeSingle(m *Manifest, libraries []string) error {
	f, err := t.create("")
	if err != nil {
		return err
	}
	t.show.begin("write", 0)
	defer t.show.end()
	for _, p := range t.parts {
		t.show.add(0, p.Bytes)
	}
	w := bufio.NewWriterSize(io.MultiWriter(f, counted{t.show}), 1<<20)
	err = t.writeGroups(m, libraries, rdb.NewWriter(w))
	return errors.Join(err, w.Flush(), f.Close())
}

func (t *taking) writeGroups(m *Manifest, libraries []string, out *rdb.Writer) error {
	var e rdb.Encoder
	timed, err := t.form(&e)
	if err != nil {
		return err
	}
	e.HeaderFor(timed)
	e.Aux("redis-ver", "7.0.15")
	e.Aux("redis-bits", strconv.Itoa(strconv.IntSize))
	e.Aux("ctime", strconv.FormatInt(m.Began.Unix(), 10))
	for _, p := range t.parts {
		catalog.WriteIndexes(&e, p.indexes)
	}
	for _, code := range libraries {
		e.Function(code)
	}
	if _, err := out.Write(e.Bytes()); err != nil {
		return err
	}
	chunk := make([]byte, 256<<10)
	for i, p := range t.parts {
		// The shard's file may have selected the database of its first key only in its header.
		e.Reset()
		e.Append(p.hidden.Bytes())
		e.SelectDB(p.firstDB)
		if _, err := out.Write(e.Bytes()); err != nil {
			return err
		}
		keys := io.NewSectionReader(p.spool, p.head, p.Bytes-p.head-rdbTrailer)
		m.Groups[i].Bytes = keys.Size()
		if _, err := io.CopyBuffer(onlyWriter{out}, keys, chunk); err != nil {
			return err
		}
	}
	if _, err := out.Write(t.captures); err != nil {
		return err
	}
	m.Bytes = out.Written()
	m.TookMs = time.Since(m.Began).Milliseconds()
	e.Reset()
	e.Aux(auxManifest, string(m.encode()))
	if _, err := out.Write(e.Bytes()); err != nil {
		return err
	}
	return out.Finish()
}

// form has the file say the form of hashes whose fields expire, if there are any: that of all groups that have some.
func (t *taking) form(e *rdb.Encoder) (timed bool, err error) {
	for _, p := range t.parts {
		if p.timed && timed && p.form != e.Form {
			return false, errors.New("the nodes write hashes with expiring fields in different formats, which one file cannot " +
				"hold: set the same quorate-rdb-format on all nodes, or back up to a directory")
		}
		if p.timed {
			e.Form, timed = p.form, true
		}
	}
	return timed, nil
}

// onlyWriter hides what else a writer can do from io.Copy.
type onlyWriter struct{ io.Writer }

// libraries returns the code of the function libraries that can be restored.
func (t *taking) libraries() []string {
	var codes []string
	for _, p := range t.parts {
		codes = append(codes, p.libraries...)
	}
	kept, omitted := fsm.MergeLibraries(codes)
	warnOfLibraries(t.show, omitted)
	return kept
}

func warnOfLibraries(show *progress, omitted []string) {
	for _, name := range omitted {
		show.warn("a function library %.80q will not be restored, because another shard or file has a "+
			"different version of it or of its functions", name)
	}
}

// libraryName returns the name in a library's first line, "#!lua name=x", or for one
// without such a line something that only equal code has.
func libraryName(code string) string {
	first, _, _ := strings.Cut(code, "\n")
	for _, word := range strings.Fields(first) {
		if name, ok := strings.CutPrefix(word, "name="); ok {
			return name
		}
	}
	sum := sha256.Sum256([]byte(code))
	return hex.EncodeToString(sum[:])
}
