package tool

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/node/offline"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store"
)

func dump(f *call) action {
	dir := f.String("dir", "", "The node's `directory`: the value of its dir or quorate-data-dir directive")
	group := f.Int64("group", -1, "Print only the log of the Raft group (shard) with this `number`")
	from := f.Uint64("from", 0, "Start at this log `index`")
	to := f.Uint64("to", math.MaxUint64, "Stop after this log `index`")
	match := f.String("match", "", "Print only commands that contain `TEXT`, such as FLUSHALL, ignoring case")
	in := archiveOf(f)
	return func(ctx context.Context, _ []string, out, progress io.Writer) (err error) {
		switch {
		case *dir == "" && in.place == "":
			return misused(f, "--dir or --archive is required")
		case *dir != "" && in.place != "":
			return misused(f, "--dir cannot be combined with --archive")
		}
		defer func() {
			if err != nil {
				err = fmt.Errorf("quorate log dump: %w", err)
			}
		}()
		if in.place != "" {
			return in.dump(ctx, *group, *from, *to, &dumper{bufio.NewWriterSize(out, 64<<10), *match}, progress)
		}
		n, err := offline.OpenStopped(*dir)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, n.Close()) }()
		groups := n.Groups()
		if *group >= 0 {
			if !slices.Contains(groups, uint32(*group)) {
				return fmt.Errorf("this node has no replica of group %d: its groups are %d", *group, groups)
			}
			groups = []uint32{uint32(*group)}
		}
		w := &dumper{bufio.NewWriterSize(out, 64<<10), *match}
		for _, g := range groups {
			if err := dumpGroup(ctx, n, g, *from, *to, w); err != nil {
				return errors.Join(err, w.Flush())
			}
		}
		return w.Flush()
	}
}

func dumpGroup(ctx context.Context, n *offline.Stopped, group uint32, from, to uint64, w *dumper) error {
	a, err := n.Archive(group)
	if err != nil {
		return err
	}
	defer a.Close()
	if s := a.Snapshot; s != nil {
		fmt.Fprintf(w, "# group %d: the newest snapshot is that of index %d, term %d\n", group, s.Index, s.Term)
	}
	if a.First == 0 {
		return nil // the log is empty, and index 0 none
	}
	for i := max(from, a.First); i <= min(to, a.Last); i++ {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := dumpEntry(a, group, i, n.Cluster && group == 0, w); err != nil {
			return err
		}
	}
	return nil
}

// dumpEntry prints an entry. Those of the control group are JSON.
func dumpEntry(a *store.Archive, group uint32, index uint64, control bool, w *dumper) error {
	l, err := a.Entry(index)
	if err != nil {
		return err
	}
	// A plain server's first release had its data there, later ones have a control group, too.
	control = control || group == 0 && bytes.HasPrefix(l.Data, []byte("{"))
	return w.entry(group, &l, control)
}

// dumper prints entries: a line about each, and one for each command.
type dumper struct {
	*bufio.Writer
	match string // only commands with this text, and entries that have some
}

func (w *dumper) entry(group uint32, l *raft.Log, control bool) (err error) {
	at, body := l.AppendedAt, []byte(nil)
	if l.Type == raft.LogCommand && !control {
		var h fsm.Header
		if h, body, err = fsm.ParseHeader(l.Data); err != nil {
			return fmt.Errorf("group %d, entry %d: %w", group, l.Index, err)
		}
		at = time.UnixMilli(h.Time)
	}
	stamp := "-"
	if !at.IsZero() {
		stamp = at.UTC().Format("2006-01-02T15:04:05.000Z")
	}
	head := fmt.Sprintf("group=%d index=%d term=%d time=%s type=%s\n", group, l.Index, l.Term, stamp, typeOf(l.Type))
	line := func(text string) {
		if w.match != "" && !strings.Contains(strings.ToLower(text), strings.ToLower(w.match)) {
			return
		}
		_, _ = w.WriteString(head) // Flush returns the error
		_, _ = w.WriteString(text)
		head = ""
	}
	switch {
	case l.Type == raft.LogConfiguration:
		for _, s := range raft.DecodeConfiguration(l.Data).Servers {
			line(fmt.Sprintf("  %s %s at %s\n", s.Suffrage, s.ID, s.Address))
		}
	case control && len(l.Data) > 0:
		line(fmt.Sprintf("  %s\n", readable(l.Data)))
	}
	err = fsm.Steps(body, func(args [][]byte) {
		for _, words := range stepCommands(args) {
			line("  " + strings.Join(words, " ") + "\n")
		}
	})
	if err != nil {
		return fmt.Errorf("group %d, entry %d: %w", group, l.Index, err)
	}
	if w.match == "" {
		_, _ = w.WriteString(head) // of one without commands
	}
	return nil
}

// stepCommands returns the quoted words of a logged command. For a change to indexes or captures, it
// returns those of the equivalent client commands.
func stepCommands(args [][]byte) (commands [][]string) {
	if len(args) == 2 && string(args[0]) == "#captures" {
		commands = fsm.CaptureMessage(args[1]).Commands()
	}
	if len(args) == 2 && string(args[0]) == "#spool" { // The data of a restore.
		return [][]string{{fmt.Sprintf("#spool (%d bytes)", len(args[1]))}}
	}
	for _, words := range commands {
		for i := range words {
			words[i] = config.Quote(words[i])
		}
	}
	if len(commands) > 0 {
		return commands
	}
	words := make([]string, len(args))
	for i, arg := range args {
		if bytes.HasPrefix(args[0], []byte("#")) {
			words[i] = readable(arg)
		} else {
			words[i] = config.Quote(string(arg))
		}
	}
	return [][]string{words}
}

// readable quotes text that a terminal might take for something else.
func readable(b []byte) string {
	if bytes.ContainsFunc(b, func(r rune) bool { return r < ' ' || r > '~' }) {
		return config.Quote(string(b))
	}
	return string(b)
}

func typeOf(t raft.LogType) string {
	switch t {
	case raft.LogCommand:
		return "commands"
	case raft.LogNoop:
		return "noop"
	case raft.LogBarrier:
		return "barrier"
	case raft.LogConfiguration:
		return "configuration"
	}
	return t.String()
}
