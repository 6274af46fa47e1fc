// Package tool implements the command-line tools, which are all subcommands of quorate other than
// the server. They work on the files of a stopped node, or connect to a server, cluster or manager
// as a client.
//
// The commands form one spf13/cobra tree (commands*.go). Help, shell completion, the manual pages
// and docs/cli.md are all generated from it, so they cannot disagree with the parser.
//
// Scripts rely on the spellings of Go's flag package, such as "-from x", which cobra reads as a
// run of one-letter options. So spelling.go first rewrites a command line into the one form that
// cobra understands, and cobra does the rest. Two alternatives were rejected:
//
//   - Keeping the flag package and dispatching by hand needs no rewriting, but help, completion
//     for three shells and the validation of arguments would all be ours to maintain.
//   - Using cobra alone, for the server too, would break released command lines. The server takes
//     Redis's "--directive value ...", and "cli" and "rladmin" take the arguments of the programs
//     that they replace. None of these fits an option parser, so they bypass it.
package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// A Command is a tool, which is called as "quorate NAME [arguments]".
type Command struct {
	Name    string
	Usage   string // of its arguments
	Summary string
	// Run prints results to out and progress reports to progress. It returns early when ctx ends,
	// and leaves nothing half done. A request for help is not an error.
	Run func(ctx context.Context, args []string, out, progress io.Writer) error
}

// Find returns the tool with the given name.
func Find(name string) (Command, bool) {
	c := Command{Name: name, Run: func(ctx context.Context, args []string, out, progress io.Writer) error {
		return execute(ctx, append([]string{name}, args...), out, progress)
	}}
	if isCompletionRequest(name) {
		return c, true
	}
	cmd := child(newRoot(), name)
	if cmd == nil {
		return Command{}, false
	}
	c.Usage, c.Summary = usageOf(cmd), cmd.Short
	return c, true
}

// Usage prints the program's help: how to start the server, and a line for each tool.
func Usage(w io.Writer) { writeHelp(w, newRoot()) }

// Mistyped returns an error with a suggestion if word resembles a command, --help or --version,
// and otherwise nil. It is meant for a first argument that names neither a command nor a file.
func Mistyped(word string) error {
	root := newRoot()
	if strings.HasPrefix(word, "-") {
		options := []string{"--help", "--version"}
		if hint := didYouMean(word, options); hint != "" && !slices.Contains(options, strings.ToLower(word)) {
			return usageError(root, "unknown option %s%s", word, hint)
		}
		return nil
	}
	hint := didYouMean(word, verbNames(root))
	if hint == "" {
		hint = didYouMeanVerb(root, word)
	}
	if hint == "" {
		return nil
	}
	return usageError(root, "%q is neither a command nor a configuration file%s", word, hint)
}

// execute runs a command line, which does not include the program's name. Each call builds its own
// tree, because the tree holds the values of the options.
func execute(ctx context.Context, args []string, out, progress io.Writer) error {
	root := newRoot()
	root.SetOut(out)
	root.SetErr(progress)
	if !isCompletionRequest(args[0]) {
		cmd, rest, err := respell(root, args)
		if err != nil {
			return cmd.FlagErrorFunc()(cmd, err)
		}
		args = append(strings.Fields(pathOf(cmd)), rest...)
	} else {
		prepareCompletion(root)
	}
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	if err != nil && ctx.Err() != nil {
		if err == context.Cause(ctx) {
			return errors.New("interrupted")
		}
		err = fmt.Errorf("interrupted: %w", err) // the error itself is about a closed connection
	}
	return err
}

// isCompletionRequest reports whether word is the hidden command that completion scripts call.
func isCompletionRequest(word string) bool {
	return word == cobra.ShellCompRequestCmd || word == cobra.ShellCompNoDescRequestCmd
}
