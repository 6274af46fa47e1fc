package tool

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quorate/quorate/internal/suggest"
)

// This file adds "did you mean" suggestions to the errors for a mistyped command line. Cobra
// suggests only commands, and on several lines. These suggestions also cover options and arguments,
// and fit into a one-line error.

// unknownVerb is the error for a word that names no subcommand. The word is shown only if it comes
// first: after an option such as --askpass it may be a password.
func unknownVerb(cmd *cobra.Command, word string, first bool) error {
	names := verbNames(cmd)
	hint := didYouMean(word, names)
	if hint == "" {
		hint = ": expected " + oneOf(names)
	}
	if !first {
		return usageError(cmd, "unknown command after the options%s", hint)
	}
	return usageError(cmd, "unknown command %q%s", word, hint)
}

// unknownOption is the error for an argument that names no option. It never shows a value.
func unknownOption(cmd *cobra.Command, arg string) error {
	typed, _, _ := strings.Cut(arg, "=")
	name := strings.TrimLeft(typed, "-")
	hint := didYouMean("--"+name, optionNames(cmd))
	if hint == "" && len(name) > 1 && typed[1] != '-' {
		if f := lookup(cmd, name[:1]); f != nil && takesValue(f) { // as in -aPASSWORD
			return usageError(cmd, "unknown option: if you mean -%s, put a space before its value", f.Shorthand)
		}
	}
	return usageError(cmd, "unknown option %s%s", typed, hint)
}

// verbNames returns the names of the subcommands that help lists.
func verbNames(cmd *cobra.Command) (names []string) {
	for _, sub := range cmd.Commands() {
		if !sub.Hidden {
			names = append(names, sub.Name())
		}
	}
	return names
}

// optionNames returns the long options that help lists for cmd and the commands below it.
func optionNames(cmd *cobra.Command) (names []string) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, "--"+f.Name)
		}
	})
	for _, sub := range cmd.Commands() {
		names = append(names, optionNames(sub)...)
	}
	return names
}

// didYouMean returns a question that offers the names closest to word, or "" if none is close.
func didYouMean(word string, names []string) string {
	closest := suggest.Closest(word, names)
	if len(closest) == 0 {
		return ""
	}
	for i, name := range closest {
		closest[i] = strconv.Quote(name)
	}
	return "; did you mean " + oneOf(closest) + "?"
}

// didYouMeanVerb returns a question that offers the commands of the second level named word, such
// as "cluster status" for "status", or "" if there is none.
func didYouMeanVerb(root *cobra.Command, word string) string {
	var paths []string
	for _, tool := range root.Commands() {
		if !tool.Hidden && slices.Contains(verbNames(tool), word) {
			paths = append(paths, strconv.Quote(tool.Name()+" "+word))
		}
	}
	if len(paths) == 0 {
		return ""
	}
	return "; did you mean " + oneOf(paths) + "?"
}

// oneOf joins names as in "a, b or c".
func oneOf(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " or " + names[len(names)-1]
}
