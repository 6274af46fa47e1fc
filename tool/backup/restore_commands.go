package backup

import (
	"context"
	"errors"
	"strconv"
	"strings"
)

// This file restores a backup (the source) with one RESTORE for each key (an item). It is used to
// merge a backup into existing data, and to replace the data if the server or the user's
// permissions do not allow an atomic restore (staged.go). A key or library counts as busy if it
// already exists and is left unchanged. Commands are retried after a lost connection or a failover,
// so BUSYKEY may refer to the restore's own write; the values are then compared.

// byCommands restores a checked source as an ordinary client. That is not atomic, so it first looks
// for everything that could stop it halfway.
func (r *restoring) byCommands(ctx context.Context) error {
	r.s.limits = nil // Only the estimate of memory has needed them.
	if err := r.prepare(ctx); err != nil {
		return err
	}
	r.announce()
	r.changing(outcomePartial)
	if err := r.dropConflicting(ctx); err != nil {
		return err
	}
	if r.o.Flush {
		if err := r.checkRegionBeforeFlush(ctx); err != nil {
			return err
		}
		r.warnOfFlushedIndexes(ctx)
		if err := r.top.flush(ctx); err != nil {
			return err
		}
	}
	r.changed = true
	if err := r.functions(ctx); err != nil {
		return err
	}
	r.show.begin("restore", r.s.size)
	err := r.keys(ctx)
	if err == nil {
		err = r.functions(ctx) // A shard may have a new primary by now.
	}
	if err == nil {
		err = errors.Join(r.createCaptures(ctx), r.restoreIndexes(ctx))
	}
	r.done.Written, r.done.Busy, r.done.Pieces = r.written.Load(), r.busy.Load(), r.large.Load()
	if err != nil {
		return err
	}
	_, err = r.awaitIndexes(ctx)
	return errors.Join(err, r.mergeHidden(ctx), r.count(ctx))
}

// announce tells the user what a restore by commands does not provide.
func (r *restoring) announce() {
	if r.withoutProducers.Count() > 0 {
		r.show.warn("the server cannot take the deduplication state (IDMP and XCFGSET) of these %v", &r.withoutProducers)
	}
	if r.o.Flush {
		r.show.warn("this restore is not atomic: it deletes the server's data first, and then writes the keys one by one (%s)", r.notStaged)
	} else {
		r.show.say("this restore is not atomic: it writes the keys one by one")
	}
}

// functions loads the backup's function libraries on every primary.
func (r *restoring) functions(ctx context.Context) error {
	if len(r.done.Contents.Libraries) == 0 {
		return nil
	}
	busy := map[string]bool{}
	err := r.top.everywhere(ctx, func() {}, func(c *conn) error {
		there, err := c.libraries()
		if err != nil {
			return err
		}
		for _, code := range r.done.Contents.Libraries {
			name := libraryName(code)
			if other, ok := there[name]; ok && other != code && !r.overwrites() {
				busy[name] = true
				continue
			}
			// Load it even if it is listed, because one of the node's shards may lack it.
			if _, err := c.do("FUNCTION", "LOAD", "REPLACE", code); err != nil && !r.skipsLibrary(name, err) {
				return err
			}
		}
		return nil
	})
	r.done.BusyLibs = len(busy)
	return err
}

// libraries asks a server for the code of its function libraries, by name.
func (c *conn) libraries() (map[string]string, error) {
	r, err := c.do("FUNCTION", "LIST", "WITHCODE")
	if err != nil {
		return nil, err
	}
	all := map[string]string{}
	for _, lib := range r.Elems {
		var name, code string
		for i := 0; i+1 < len(lib.Elems); i += 2 {
			switch value := string(lib.Elems[i+1].Text); string(lib.Elems[i].Text) {
			case "library_name":
				name = value
			case "library_code":
				code = value
			}
		}
		all[name] = code
	}
	return all, nil
}

// keys restores the keys.
func (r *restoring) keys(ctx context.Context) error {
	d := &delivery{top: r.top, commands: r.commands, take: r.take, alone: r.pieces}
	// The sources of compaction rules come last. If a client added a sample to one whose destination
	// was missing, Quorate would lose a bucket, and Redis the whole rule.
	hasSources := false
	pass := func(sources bool) error {
		return d.run(ctx, func(add func(*item) error) error {
			return r.items(ctx)(func(it *item) error {
				isSource := len(rulesOf(it.key, &it.value)) > 0
				if hasSources = hasSources || isSource; isSource != sources {
					return nil
				}
				return add(it)
			})
		})
	}
	if err := pass(false); err != nil || !hasSources {
		return err
	}
	r.show.begin("rules", r.s.size)
	return pass(true)
}

// overwrites reports whether existing keys and libraries are replaced. A flush implies that, because
// it may not have reached every region yet.
func (r *restoring) overwrites() bool { return r.o.Replace || r.o.Flush }

func (r *restoring) commands(it *item) [][][]byte {
	if it.compares {
		return compareCommands(it)
	}
	args := [][]byte{[]byte("RESTORE"), it.key, strconv.AppendInt(nil, it.at, 10), r.server.payload(it), []byte("ABSTTL")}
	if r.overwrites() {
		args = append(args, []byte("REPLACE"))
	}
	switch {
	case it.freq >= 0:
		args = append(args, []byte("FREQ"), strconv.AppendInt(nil, it.freq, 10))
	case it.idle >= 0:
		args = append(args, []byte("IDLETIME"), strconv.AppendInt(nil, it.idle, 10))
	}
	return [][][]byte{args}
}

// take counts a key as written or busy, according to the server's replies. It returns false without
// an error if the key must first be compared with the server's value.
func (r *restoring) take(_ context.Context, _ *conn, it *item, answers []answer) (done bool, err error) {
	if it.compares {
		same, err := it.equals(answers)
		switch {
		case err != nil:
			return false, err
		case same:
			r.written.Add(1)
		default:
			r.busy.Add(1)
		}
		return true, nil
	}
	err = answers[0].err
	var refused refusal
	switch {
	case err == nil:
		r.written.Add(1)
		return true, nil
	case errors.As(err, &refused) && strings.HasPrefix(refused.text, "BUSYKEY"):
		if it.unsure { // An attempt whose reply was lost may have created the key.
			it.compares = true
			return false, nil
		}
		r.busy.Add(1)
		return true, nil
	}
	return false, err
}

// pieces restores a value that is too large for one command.
func (r *restoring) pieces(ctx context.Context, w *worker, it *item) error {
	busy, err := w.large(ctx, it, r.overwrites())
	switch {
	case err != nil:
	case busy:
		r.busy.Add(1)
	default:
		r.written.Add(1)
		r.large.Add(1)
	}
	return err
}
