package place

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
)

// Try tests a backup location by writing, listing, reading and deleting a small file. It calls tell
// after each successful step. If single is set, the location names one file, so Try uses a file
// beside it and skips the listing.
func Try(ctx context.Context, text string, single bool, o Options, tell func(step string)) (err error) {
	name := "quorate-test-" + strings.ToLower(rand.Text()[:8])
	if single {
		path, query := text, ""
		if i := strings.IndexByte(text, '?'); i >= 0 && IsURL(text) {
			path, query = text[:i], text[i:]
		}
		text, name = path+"."+name+query, ""
	}
	p, err := Open(text, o)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, p.Close()) }()
	content := []byte("quorate was here: " + rand.Text())
	w, err := p.Create(ctx, name)
	if err != nil {
		return err
	}
	if _, err := w.Write(content); err != nil {
		return errors.Join(err, w.Abort())
	}
	if err := w.Close(); err != nil {
		return err
	}
	tell("write")
	err = p.tryReading(ctx, name, content, tell)
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	removal := p.Remove(cleanup, name)
	if err != nil && removal != nil {
		p.o.Say("warning: the test file could not be deleted: %v", removal)
	}
	if err := cmp.Or(err, removal); err != nil {
		return err
	}
	tell("delete")
	return nil
}

func (p *Place) tryReading(ctx context.Context, name string, content []byte, tell func(step string)) error {
	if name != "" {
		files, err := p.List(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(files, func(f File) bool { return f.Name == name && f.Size == int64(len(content)) }) {
			return p.pathError("list", "", errors.New("the file that was just written is missing"))
		}
		tell("list")
	}
	for _, at := range []int{0, len(content) / 2} {
		r, err := p.Open(ctx, name, int64(at))
		if err != nil {
			return err
		}
		got, err := io.ReadAll(io.LimitReader(r, int64(2*len(content))))
		if err = errors.Join(err, r.Close()); err != nil {
			return err
		}
		if !bytes.Equal(got, content[at:]) {
			return p.pathError("read", name, fmt.Errorf("the data read back from byte %d differs from what was just written", at))
		}
	}
	tell("read")
	return nil
}
