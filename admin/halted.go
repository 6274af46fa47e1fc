package admin

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/transport"
)

// haltedCommands implements HALTED, which deals with the shards that do not start on this node because
// it has repeatedly run out of memory at one log entry.
type haltedCommands struct{ a *Admin }

func (c haltedCommands) command() *transport.Command {
	const since, flags = "0.9.0", command.Loading | command.Stale
	var subs []*transport.Command
	var lines []string
	add := func(name, syntax, summary string, run func(*transport.Session, *node.Halts, []uint64) error) {
		subs = append(subs, &transport.Command{Run: c.withNumbers(run), Spec: command.Spec{
			Name: name, Arity: 2 + len(strings.Fields(syntax)), Syntax: syntax, Summary: summary,
			Flags: flags | command.Admin | command.NoScript | command.NoMulti,
			Group: "server", Since: since, Complexity: "O(N) where N is the size of the log entry",
		}})
		lines = append(lines, strings.TrimSpace(name+" "+syntax), "    "+summary)
	}
	add("SHOW", "", "Shows the shards that this node has halted for lack of memory, and the commands at fault.", showHalted)
	add("RETRY", "shard", "Makes a halted shard try its log entry again.", retryHalted)
	add("SKIP", "shard entry operation", "Leaves an operation out of a log entry that no replica has applied.", skipHalted)
	subs = append(subs, &transport.Command{Spec: helpSpec("server", since, flags),
		Run: func(s *transport.Session, _ [][]byte) { help(s, "HALTED", lines...) }})
	return &transport.Command{Sub: subs, Spec: command.Spec{Name: "HALTED", Arity: -2, Group: "server", Since: since,
		Complexity: "Depends on subcommand.", Summary: "A container for commands about halted shards."}}
}

// withNumbers returns the handler of a subcommand whose arguments are numbers. The first is a shard.
func (c haltedCommands) withNumbers(run func(*transport.Session, *node.Halts, []uint64) error) func(*transport.Session, [][]byte) {
	return func(s *transport.Session, args [][]byte) {
		var numbers []uint64
		for i, arg := range args[2:] {
			n, err := strconv.ParseUint(string(arg), 10, [...]int{32, 64, 31}[i])
			if err != nil {
				s.Error("ERR value is not an integer or out of range")
				return
			}
			numbers = append(numbers, n)
		}
		if err := run(s, c.a.Node.Halts, numbers); err != nil {
			s.Error("ERR " + err.Error())
		}
	}
}

// showHalted implements HALTED SHOW.
func showHalted(s *transport.Session, halts *node.Halts, _ []uint64) error {
	var reports []string
	for _, h := range halts.List() {
		if h.Index != 0 {
			reports = append(reports, haltReport(h))
		}
		if h.Promised {
			reports = append(reports, fmt.Sprintf("Shard %d waits for the outcome of HALTED SKIP. Keep the node that has received it running.\n", h.Shard))
		}
	}
	s.Verbatim("txt", cmp.Or(strings.Join(reports, "\n"), "No shard is halted on this node.\n"))
	return nil
}

// haltReport describes the operations at fault, and the remedies.
func haltReport(h node.Halted) string {
	const earlierOps, arguments = 20, 6
	var text strings.Builder
	cause := "run out of"
	if !h.NearLimit {
		cause = "repeatedly died. If nothing else has killed it, it has run out of"
	}
	fmt.Fprintf(&text, "Shard %d is halted at log entry %d, at which this node has %s its %d MiB of memory.\n\n", h.Shard, h.Index, cause, h.Limit>>20)
	skip := "No operation of a client was running, so nothing can be left out."
	for o := range fsm.LoggedOps(h.Entry) {
		if o.Number == h.Operation {
			fmt.Fprintf(&text, "  Operation %d, at fault: %s\n\n", o.Number, o.Text(arguments))
			if skip = fmt.Sprintf("To leave the operation out, send HALTED SKIP %d %d %d", h.Shard, h.Index, o.Number); o.Essential {
				skip = "The operation cannot be left out, because it belongs to work that has taken effect elsewhere."
			}
		} else if o.Number < h.Operation && o.Number >= h.Operation-earlierOps && !o.Essential {
			fmt.Fprintf(&text, "  Operation %d, before it: %s\n", o.Number, o.Text(arguments))
		}
	}
	if h.Applied {
		skip = "The operation cannot be left out, because this node has applied it before."
	}
	if h.Needs > 0 {
		return text.String() + fmt.Sprintf("Another replica has applied the entry, but the shard's %d MiB do not fit here. Raise the memory limit.\n", h.Needs>>20)
	}
	return text.String() + fmt.Sprintf("If another replica applies the entry, this node copies its data automatically.\n"+
		"To try the entry again, raise the memory limit, or free memory and send HALTED RETRY %d\n%s\n", h.Shard, skip)
}

// retryHalted implements HALTED RETRY shard.
func retryHalted(s *transport.Session, halts *node.Halts, n []uint64) error {
	err := halts.Retry(uint32(n[0]))
	if err == nil {
		s.OK()
	}
	return err
}

// skipHalted implements HALTED SKIP shard entry operation.
func skipHalted(s *transport.Session, halts *node.Halts, n []uint64) error {
	err := halts.Skip(s.Context(), uint32(n[0]), n[1], int(n[2]))
	if err == nil {
		s.OK()
	}
	return err
}
