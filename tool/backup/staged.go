package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/staging"
)

// An atomic restore replaces all of a server's data or none of it. The tool first uploads (stages)
// the backup while clients still use the old data, then commits the switch in all shards, and waits
// until they have loaded the new data (fsm/staging.go). This file is the tool's side, and falls
// back to ordinary commands if STAGE is unavailable. All STAGE commands may be repeated, at any
// node.

// stagedRestore implements staging.Client.
type stagedRestore struct {
	*restoring
	defs *staging.Definitions

	// These describe the current attempt.
	id       string
	shards   []staging.Status // As they were at the beginning.
	warnings []string         // From the commit.
	asked    bool             // The commit was sent.
}

// The states for RestoreOptions.Changing.
const (
	outcomeCommitted = "the restore is committed: the old data is deleted, and the server finishes loading the new data on its own"
	outcomePartial   = "the restore is not atomic, and may have changed a part of the server's data"
)

func (r *restoring) changing(state string) {
	if r.o.Changing != nil {
		r.o.Changing(state)
	}
}

// replace replaces the server's data with a checked source, atomically if the server allows that.
func (r *restoring) replace(ctx context.Context) error {
	s := &stagedRestore{restoring: r}
	switch known, err := staging.Replace(ctx, s); {
	case r.notStaged != "":
		return r.byCommands(ctx)
	case !known:
		return fmt.Errorf("%s: %w", staging.OutcomeUnknown, err)
	case err != nil:
		r.changing("")
		return fmt.Errorf("nothing was changed: %w", explainRefusal(err))
	}
	r.changed, r.done.Atomic = true, true
	r.changing(outcomeCommitted)
	return s.finish(ctx)
}

// whyNotStaged explains an error which means that this server or user cannot use STAGE. It returns "" for
// any other.
func whyNotStaged(err error) string {
	switch no, _ := errors.AsType[refusal](err); {
	case no.unknownCommand():
		return "the server lacks the STAGE command of Quorate 0.8.0"
	case no.code() == "NOPERM", no.code() == "NOSTAGE", strings.Contains(no.text, "feature level"):
		return strings.TrimPrefix(no.text, no.code()+" ")
	}
	return ""
}

// stage runs a subcommand of STAGE, and decodes its reply into result.
func (r *restoring) stage(ctx context.Context, result any, args ...string) error {
	return r.top.anywhere(ctx, func(c *conn) error {
		reply, err := c.do(append([]string{"STAGE"}, args...)...)
		if err != nil {
			return err
		}
		return json.Unmarshal(reply.Text, result)
	})
}

// planDefinitions decides which libraries, captures and indexes the server gets.
func (r *restoring) planDefinitions(ctx context.Context) (*staging.Definitions, error) {
	if err := r.planCaptures(ctx); err != nil {
		return nil, err
	}
	if err := r.planIndexes(ctx); err != nil {
		return nil, err
	}
	r.warnOfFlushedIndexes(ctx)
	return &staging.Definitions{
		Libraries: r.done.Contents.Libraries,
		Add:       catalog.Catalog{Captures: definitionsOf(r.captures.create), Indexes: r.indexes.create},
		Drop:      catalog.Catalog{Captures: definitionsOf(r.captures.conflicting)},
	}, nil
}

// definitionsOf converts captures, and omits repetitions. The server replaces their IDs.
func definitionsOf(captures []Capture) (defs []catalog.Capture) {
	for i, c := range captures {
		def := catalog.Capture{ID: uint64(i + 1), DB: c.DB, Name: string(c.Name), Values: c.Values, Keep: c.Keep}
		for _, prefix := range c.Prefixes {
			def.Prefixes = append(def.Prefixes, string(prefix))
		}
		if !slices.ContainsFunc(captures[:i], c.sameName) {
			defs = append(defs, def)
		}
	}
	return defs
}

// Stage implements staging.Client.
func (s *stagedRestore) Stage(ctx context.Context, id uint64) error {
	first := s.id == ""
	if !first {
		s.show.say("slots have moved between shards: staging the data again")
	}
	*s = stagedRestore{restoring: s.restoring, defs: s.defs, id: strconv.FormatUint(id, 10)}
	err := s.stage(ctx, &s.shards, "BEGIN", s.id)
	if first {
		s.notStaged = whyNotStaged(err)
	}
	if err == nil && s.defs == nil {
		s.defs, err = s.planDefinitions(ctx)
	}
	if err != nil {
		return err
	}
	return s.send(ctx, s.defs)
}

// Commit implements staging.Client.
func (s *stagedRestore) Commit(ctx context.Context) error {
	s.asked = true
	s.changing(staging.OutcomeUnknown)
	return s.stage(ctx, &s.warnings, "COMMIT", s.id)
}

// Moved implements staging.Client.
func (*stagedRestore) Moved(err error) bool { return refusedWith(err, "RESTAGE") }

// Abort implements staging.Client. It also runs after an interrupt. If it fails, the server discards
// the data later.
func (s *stagedRestore) Abort(ctx context.Context) (all []staging.Status, err error) {
	if s.notStaged != "" {
		return nil, nil
	}
	timeout := 3 * time.Second
	if s.asked && ctx.Err() == nil {
		timeout = patience / 2
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	err = s.stage(ctx, &all, "ABORT", s.id)
	return all, err
}

// explainRefusal gives the server's refusals the form that they have in a restore by commands.
func explainRefusal(err error) error {
	no, _ := errors.AsType[refusal](err)
	if cause, ok := strings.CutPrefix(no.text, "ERR the server cannot load the data: "); ok {
		return errors.New(cause)
	}
	large := tooLarge{}
	if n, _ := fmt.Sscanf(no.text, "OOM the data needs %d bytes, but only %d", &large.needs, &large.limit); n < 2 {
		return err
	}
	_, limit, _ := strings.Cut(no.text, " into ")
	if limit == "maxmemory" {
		limit = "is free below " + limit
	} else {
		limit = "fits into " + limit
	}
	large.text = fmt.Sprintf("%s: the keys need about %s of memory, but only %s %s: raise the memory limit",
		no.addr, Size(large.needs), Size(large.limit), limit)
	return large
}

// finish waits until a committed restore is loaded, and counts the result.
func (s *stagedRestore) finish(ctx context.Context) error {
	for _, warning := range s.warnings {
		s.show.warn("%s", warning)
	}
	for _, c := range s.captures.conflicting {
		s.show.warn("dropped the server's capture %v, whose name the backup uses", c)
	}
	s.warnOfReplies()
	all, err := s.awaitLoaded(ctx)
	if err != nil {
		return fmt.Errorf("%s: %w", outcomeCommitted, err)
	}
	d := s.done
	for _, st := range all {
		d.Existing, d.Expired = d.Existing+st.Keys, d.Expired+st.Expired
	}
	limited, err := s.awaitIndexes(ctx)
	// The shards' counts are outdated if the server evicts keys, or has removed a shard.
	if d.Written = d.Keys - d.Skipped; d.Existing+d.Expired != d.Written || len(s.warnings) > 0 || limited {
		err = errors.Join(err, s.count(ctx))
	}
	if len(s.indexes.create) > 0 {
		indexes, unlisted := s.top.listIndexes(ctx)
		d.Indexes, err = len(indexes), errors.Join(err, unlisted)
	}
	return errors.Join(err, s.createCaptures(ctx)) // They exist, so this only waits for their streams.
}

// awaitLoaded shows the progress of the shards, and returns their final states.
func (s *stagedRestore) awaitLoaded(ctx context.Context) (all []staging.Status, err error) {
	var shown, total int64
	for b := (retry.Backoff{Min: time.Millisecond, Max: 200 * time.Millisecond, Factor: 2}); b.Sleep(ctx); {
		if err := s.stage(ctx, &all, "STATUS", s.id); err != nil {
			return nil, err
		}
		var left int64
		for _, st := range all {
			left += st.Size - st.Loaded
		}
		if total == 0 && left > 0 {
			total = left
			s.show.begin("load", total)
		}
		if s.show.add(total-left-shown, 0); left == 0 {
			return all, nil
		}
		shown = total - left
	}
	return nil, ctx.Err()
}
