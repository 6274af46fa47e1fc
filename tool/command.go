package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quorate/quorate/internal/report"
)

// This file contains the helpers that build the program's tree of cobra commands. They give all
// subcommands the same argument checks and usage errors, and avoid printing an argument that may be
// a password.

// A setup defines a command's options and returns the action that uses their values. It runs
// whenever the tree is built, so it must have no other effect.
type setup func(*call) action

// An action executes a command. words are the arguments that are not options.
type action func(ctx context.Context, words []string, out, progress io.Writer) error

// A call is one use of a command. The writers are set just before the action runs.
type call struct {
	*pflag.FlagSet
	cmd           *cobra.Command
	out, progress io.Writer

	result report.Result // See reported.
}

// Name returns the command's path without the program's name, such as "cluster add".
func (c *call) Name() string { return pathOf(c.cmd) }

// pathOf returns a command's path without the program's name.
func pathOf(cmd *cobra.Command) string {
	return strings.TrimSpace(strings.TrimPrefix(cmd.CommandPath(), "quorate"))
}

// leaf gives cmd its options and its action. The number of arguments follows from cmd.Use.
func leaf(define setup, cmd *cobra.Command) *cobra.Command {
	c := &call{FlagSet: cmd.Flags(), cmd: cmd}
	c.SortFlags = false
	run := define(c)
	addHelpFlag(cmd)
	if cmd.Args == nil {
		cmd.Args = checkWords
	}
	cmd.RunE = func(cmd *cobra.Command, words []string) error {
		c.out, c.progress = cmd.OutOrStdout(), cmd.ErrOrStderr()
		return run(cmd.Context(), words, c.out, c.progress)
	}
	return cmd
}

// verb is leaf for commands that share one setup, such as "user create" and "user delete". The
// action receives the verb as its first word. Only the options in shown appear in help and
// completion. The others are still parsed, because scripts may pass them to any verb of the group.
func verb(define setup, shown string, cmd *cobra.Command) *cobra.Command {
	return showOnly(shown, leaf(func(c *call) action {
		run := define(c)
		return func(ctx context.Context, words []string, out, progress io.Writer) error {
			return run(ctx, append([]string{cmd.Name()}, words...), out, progress)
		}
	}, cmd))
}

// showOnly hides the options of cmd, except for --help, --json, the connection options and those
// in the space-separated list shown.
func showOnly(shown string, cmd *cobra.Command) *cobra.Command {
	names := append(strings.Fields(shown), "help", "json")
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		f.Hidden = !isConnection(f) && !slices.Contains(names, f.Name)
	})
	return cmd
}

// group adds subcommands to cmd. Unless cmd has an action of its own, one of them is required.
func group(cmd *cobra.Command, verbs ...*cobra.Command) *cobra.Command {
	cmd.AddCommand(verbs...)
	if !cmd.Runnable() {
		addHelpFlag(cmd)
	}
	return cmd
}

// ignoresEmptyKey is the annotation that ignoreEmpty sets.
const ignoresEmptyKey = "ignores-empty"

// ignoreEmpty makes cmd ignore empty arguments, such as unset shell variables. Only commands that
// accepted them in release 0.6.0 do so: elsewhere, dropping one would shift the other arguments.
func ignoreEmpty(cmd *cobra.Command) *cobra.Command {
	cmd.Annotations = map[string]string{ignoresEmptyKey: "true"}
	return cmd
}

// passThrough makes cmd hand its arguments to run exactly as they were typed.
func passThrough(run action, cmd *cobra.Command) *cobra.Command {
	cmd.DisableFlagParsing = true
	if cmd.Args == nil {
		cmd.Args = cobra.ArbitraryArgs
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return run(cmd.Context(), args, cmd.OutOrStdout(), cmd.ErrOrStderr())
	}
	return cmd
}

// addHelpFlag defines --help, and -h unless that is the host. It must follow the other options.
func addHelpFlag(cmd *cobra.Command) {
	short := "h"
	if cmd.Flags().ShorthandLookup(short) != nil {
		short = ""
	}
	cmd.Flags().BoolP("help", short, false, "Show this help")
}

// connectionKey is the annotation of the options that help lists as "Connection options".
const connectionKey = "connection"

// markConnection declares the named options to be connection options.
func (c *call) markConnection(names ...string) {
	for _, name := range names {
		c.Lookup(name).Annotations = map[string][]string{connectionKey: nil}
	}
}

// isConnection reports whether f is a connection option.
func isConnection(f *pflag.Flag) bool {
	_, ok := f.Annotations[connectionKey]
	return ok
}

// checkWords compares the number of arguments with those that cmd.Use names before its first
// option. "[NAME]" is optional, and "NAME..." can be repeated.
func checkWords(cmd *cobra.Command, words []string) error {
	most, repeats := 0, false
	for _, name := range strings.Fields(cmd.Use)[1:] {
		if strings.HasPrefix(strings.TrimLeft(name, "[("), "-") {
			break
		}
		if name[0] != '[' && len(words) <= most {
			return usageError(cmd, "missing argument %s", strings.TrimSuffix(name, "..."))
		}
		most, repeats = most+1, repeats || strings.Contains(name, "...")
	}
	if repeats || len(words) <= most {
		return nil
	}
	return unexpectedWord(cmd, words[most])
}

// unexpectedWord is the error for a surplus argument. If the command takes passwords, the argument
// may be one, so it is not shown.
func unexpectedWord(cmd *cobra.Command, word string) error {
	for _, name := range []string{"client-password", "smtp-password", "secret", "choose", "askpass"} {
		if cmd.Flags().Changed(name) {
			return usageError(cmd, "unexpected argument: --%s takes no value, it prompts for the password", name)
		}
	}
	if cmd.Flags().Lookup("askpass") != nil || strings.HasPrefix(pathOf(cmd), "crdb-cli") {
		return usageError(cmd, "unexpected argument: quote values that contain spaces, and write on/off options as in --wait=false")
	}
	return usageError(cmd, "unexpected argument %q", word)
}

// flagError rewords pflag's error for an invalid value. Other errors are returned unchanged.
func flagError(cmd *cobra.Command, err error) error {
	var invalid *pflag.InvalidValueError
	if !errors.As(err, &invalid) {
		return err
	}
	f, cause := invalid.GetFlag(), invalid.Unwrap()
	var number *strconv.NumError
	switch {
	case !takesValue(f): // as in --askpass=PASSWORD, so the value is not shown
		return usageError(cmd, "--%s takes no value other than true or false", f.Name)
	case errors.Is(cause, strconv.ErrRange):
		cause = errors.New("the number is out of range")
	case errors.As(cause, &number):
		cause = errors.New("expected a number")
	}
	return usageError(cmd, "invalid value %q for --%s: %w", invalid.GetValue(), f.Name, cause)
}

// usageError is the error for a wrong command line. It is a single line, because the manager
// reports the last line that a failed job has printed.
func usageError(cmd *cobra.Command, format string, args ...any) error {
	path := cmd.CommandPath()
	return fmt.Errorf("%s: %w (see \"%s --help\")", path, fmt.Errorf(format, args...), path)
}

// misused is usageError for the command of a call.
func misused(c *call, format string, args ...any) error { return usageError(c.cmd, format, args...) }
