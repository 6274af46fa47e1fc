// Package tool has the commands of the program that aren't the server: they work
// on files of a node that is stopped, or on a cluster as one of its clients.
package tool

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
)

// A Command is called as "quorate NAME [arguments]".
type Command struct {
	Name    string
	Usage   string // of its arguments
	Summary string
	// Run returns what went wrong in one line. It prints results to out, and what
	// is under way to progress. It returns early when ctx ends, leaving nothing half done.
	Run func(ctx context.Context, args []string, out, progress io.Writer) error

	words   func() []Command // of a family: those that its first word names
	instead string           // the better word that help shows, where this one is an old one that goes on working
}

// commands are all of them, in the order of the help text.
func commands() []Command {
	return append(backupCommands(), clusters(), managing(), recovery, logs(), directories(), client, enterprise, activeActive(), demonstration)
}

// Find returns the command of a name.
func Find(name string) (Command, bool) {
	all := commands()
	i := slices.IndexFunc(all, func(c Command) bool { return c.Name == name })
	if i < 0 {
		return Command{}, false
	}
	c := all[i].helpful("")
	run := c.Run
	c.Run = func(ctx context.Context, args []string, out, progress io.Writer) error {
		err := run(ctx, args, out, progress)
		if err != nil && ctx.Err() != nil {
			err = fmt.Errorf("interrupted: %w", err) // else it is about closed connections
		}
		return err
	}
	return c, true
}

// help is what parse returns to who asks for help: what the command takes, a line each.
type help struct {
	text    string
	options []Option
}

func (h help) Error() string { return h.text }

// helpful returns the command so that asking for help is no error. before is what stands
// between "quorate" and its name.
func (c Command) helpful(before string) Command {
	run := c.Run
	c.Run = func(ctx context.Context, args []string, out, progress io.Writer) error {
		err := run(ctx, args, out, progress)
		var asked help
		if errors.As(err, &asked) {
			_, err = fmt.Fprintf(out, "%s\n\nUsage: quorate %s%s %s\n\n%s", c.Summary, before, c.Name, c.Usage, asked)
		}
		return err
	}
	return c
}

const usage = `Usage: quorate [path/to/redis.conf] [--directive value ...] [-]
       quorate path/to/sentinel.conf --sentinel
       quorate -v | --version | version
       quorate -h | --help | help [TOOL]

Without arguments: a single node on port 6379. A cluster: scripts/cluster.sh in the repository

Tools:
`

// Usage prints how the program is called, with a line for each command.
func Usage(w io.Writer) {
	fmt.Fprint(w, usage)
	for _, c := range commands() {
		fmt.Fprintf(w, "       quorate %s %s\n", c.Name, c.Usage)
	}
}

// parse reads a command's flags and lets nothing stand behind them.
func parse(f *flag.FlagSet, args []string) error {
	if err := parseFlags(f, args); err != nil {
		return err
	}
	return noMore(f)
}

// parseWords reads a command's flags and the words between them, at least and at most so many. What they are is said in want.
func parseWords(f *flag.FlagSet, args []string, least, most int, want string) (words []string, err error) {
	for {
		if err := parseFlags(f, args); err != nil {
			return nil, err
		}
		if f.NArg() == 0 {
			break
		}
		if len(words) == most {
			return nil, noMore(f)
		}
		words, args = append(words, f.Arg(0)), f.Args()[1:]
	}
	if len(words) < least {
		return nil, misused(f, "%s is missing", want)
	}
	return words, nil
}

// parseFlags reads flags up to the first word that is none.
func parseFlags(f *flag.FlagSet, args []string) error {
	f.SetOutput(io.Discard)
	// Where -h is the host it means help if it stands alone, as it does to redis-cli.
	if len(args) == 1 && args[0] == "-h" {
		return flagsOf(f)
	}
	if err := f.Parse(args); errors.Is(err, flag.ErrHelp) {
		return flagsOf(f)
	} else if err != nil && strings.HasSuffix(err.Error(), " for -askpass: parse error") {
		return misused(f, "--askpass has no value: it asks") // the library's text has the value
	} else if err != nil {
		return misused(f, "%w", err)
	}
	return nil
}

// noMore returns an error if something stands behind the flags.
func noMore(f *flag.FlagSet) error {
	if f.NArg() > 0 && f.Lookup("askpass") != nil { // it may be a password: it isn't shown
		text := "unexpected argument behind the options: one with spaces needs quotes, and one that is on or off takes a value as in --wait=false"
		f.Visit(func(set *flag.Flag) {
			if set.Name == "askpass" || set.Name == "client-password" {
				text = "unexpected argument behind the options: --" + set.Name + " takes none, it asks for the password"
			}
		})
		return misused(f, "%s", text)
	}
	if f.NArg() > 0 {
		return misused(f, "unexpected %q", f.Arg(0))
	}
	return nil
}

// misused is the error for wrong arguments.
func misused(f *flag.FlagSet, format string, args ...any) error {
	return fmt.Errorf("quorate %s: "+format+" (quorate %[1]s --help says more)", append([]any{f.Name()}, args...)...)
}

// flagsOf lists flags and what they mean.
func flagsOf(f *flag.FlagSet) help {
	var text strings.Builder
	var options []Option
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	f.VisitAll(func(f *flag.Flag) {
		o := Option{Name: "--" + f.Name}
		if len(f.Name) == 1 {
			o.Name = "-" + f.Name
		}
		o.Value, o.Summary = flag.UnquoteUsage(f)
		fmt.Fprintf(w, "  %s %s\t%s\n", o.Name, o.Value, o.Summary)
		options = append(options, o)
	})
	_ = w.Flush() // a Builder takes everything
	return help{text: text.String(), options: options}
}
