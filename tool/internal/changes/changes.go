// Package changes prints the entries of a capture, for "quorate changes".
//
// A capture is a stream in which the server records changes of keys. A reset is an entry that tells
// the reader that changes may be missing.
//
// The only state is the ID of the last printed entry, so any request can be repeated at any node.
// That ID can decrease, because a reset restarts a reader whose ID the stream never had.
package changes

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"syscall"

	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/tool/backup"
	"github.com/quorate/quorate/tool/internal/nodes"
)

const (
	newOnly     = "$"
	batchSize   = "256"
	blockMillis = "1000" // How soon an idle reader notices a dropped capture or a closed pipe.
)

var (
	errMissing = errors.New("no such capture: check the name and --db with CHANGES LIST, or create it with CHANGES CREATE")
	errDropped = errors.New("the capture was dropped")
)

// Options selects a capture and a range of its entries.
type Options struct {
	Access    backup.Access
	Fallbacks []string // Other nodes of the same server or cluster.
	DB        int
	Stream    string
	After     string // See ValidStart.
	UntilHead bool   // Stop at the capture's current head instead of waiting for more entries.
}

// ValidStart reports whether text is an entry's ID, a time in Unix milliseconds, or "$".
func ValidStart(text string) bool {
	_, ok := parseID(text)
	return ok || text == newOnly
}

// Run prints entries to out. A closed pipe is not an error. Neither is the end of ctx, unless it
// keeps UntilHead from reaching the head.
func Run(ctx context.Context, o Options, out, warnings io.Writer) error {
	client, err := nodes.Connect(ctx, o.Access, o.Fallbacks, o.DB)
	if err != nil {
		return err
	}
	defer client.Close()
	return run(ctx, o, &server{send: client.Do, limit: o.Access.Timeout, warnings: warnings}, out)
}

// run is the part of Run that does not depend on the network.
func run(ctx context.Context, o Options, s *server, out io.Writer) error {
	r := &reader{Options: o, server: s, out: out}
	err := r.start(ctx)
	for err == nil && !r.done {
		err = r.next(ctx)
	}
	switch {
	case err == nil, errors.Is(err, syscall.EPIPE), ctx.Err() != nil && !o.UntilHead:
		return nil
	case nodes.HasCode(err, "NOPERM"):
		err = fmt.Errorf(`%w ("quorate changes --help" lists the required permissions)`, err)
	case errors.Is(err, errUnavailable) && r.After != o.After:
		err = fmt.Errorf("%w (to continue, pass --after %s)", err, r.After)
	}
	return fmt.Errorf("cannot read the capture %q in database %d: %w", o.Stream, o.DB, err)
}

// A reader follows one capture. It advances After as it prints.
type reader struct {
	Options
	server *server
	out    io.Writer
	head   string // The last ID to print with UntilHead.
	done   bool
}

// start checks that the capture exists, and looks up its head if the options refer to it.
func (r *reader) start(ctx context.Context) error {
	if err := r.checkExists(ctx, errMissing); err != nil || !r.UntilHead && r.After != newOnly {
		return err
	}
	reply, err := r.server.do(ctx, "CHANGES", "HEAD", r.Stream)
	if err != nil {
		return err
	}
	r.head = string(reply.Text)
	if r.After == newOnly { // With "$", XREAD would miss the entries between two calls.
		r.After = r.head
	}
	r.done = r.UntilHead && r.After == r.head
	return nil
}

// next reads and prints one batch.
func (r *reader) next(ctx context.Context) error {
	args := []string{"XREAD", "COUNT", batchSize}
	if !r.UntilHead {
		args = append(args, "BLOCK", blockMillis)
	}
	reply, err := r.server.do(ctx, append(args, "STREAMS", r.Stream, r.After)...)
	switch {
	case err != nil:
	case len(reply.Elems) == 1 && len(reply.Elems[0].Elems) == 2:
		err = r.print(reply.Elems[0].Elems[1].Elems)
	default:
		err = r.idle(ctx)
	}
	if nodes.HasCode(err, "WRONGTYPE") {
		return errors.New("the capture was dropped, or another key has its name")
	}
	return err
}

// print writes a batch of entries with a single write.
func (r *reader) print(batch []respclient.Reply) error {
	var entries []entry
	for _, reply := range batch {
		e, err := parseEntry(reply)
		if err != nil {
			return err
		}
		order := -1
		if r.UntilHead {
			order = compareIDs(e.ID, r.head)
		}
		// A reset beyond the head stands for lost entries before it.
		if order <= 0 || e.Op == "reset" {
			entries, r.After = append(entries, e), e.ID
		}
		if r.done = order >= 0; r.done {
			break
		}
	}
	return writeLines(r.out, entries)
}

// idle handles an empty reply of XREAD, which is also the reply for a missing stream. It tries XLEN
// first, because CHANGES LIST waits for all shards.
func (r *reader) idle(ctx context.Context) error {
	r.done = r.UntilHead || isClosedPipe(r.out)
	length, err := r.server.do(ctx, "XLEN", r.Stream)
	if err != nil || length.Int > 0 {
		return err
	}
	return r.checkExists(ctx, errDropped)
}

// checkExists returns missing if the server has no such capture.
func (r *reader) checkExists(ctx context.Context, missing error) error {
	reply, err := r.server.do(ctx, "CHANGES", "LIST")
	if refused, ok := errors.AsType[*backup.Refusal](err); ok && refused.UnknownCommand() {
		return fmt.Errorf("%s does not know the command CHANGES: captures need Quorate at feature level 7", refused.Addr)
	}
	if err == nil && !slices.ContainsFunc(reply.Elems, r.isDefinition) {
		return missing
	}
	return err
}

func (r *reader) isDefinition(capture respclient.Reply) bool {
	return string(capture.Field("name").Text) == r.Stream && capture.Field("db").Int == int64(r.DB)
}
