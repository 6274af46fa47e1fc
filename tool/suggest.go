package tool

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Cobra suggests only commands, and on several lines. These suggestions also cover options and
// arguments, and fit into a one-line error.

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

// didYouMean returns a question that offers the names closest to word, or "" if none is close. A
// name is close if word is a prefix of it or differs by one edit, or by two in a longer word.
func didYouMean(word string, names []string) string {
	word = strings.ToLower(word)
	letters := len(strings.TrimLeft(word, "-"))
	best := min(2, letters/3, max(1, letters-4))
	var closest []string
	for _, name := range names {
		distance := editDistance(word, name)
		if letters >= 3 && strings.HasPrefix(name, word) {
			distance = min(distance, 1)
		}
		if distance < best {
			best, closest = distance, nil
		}
		if quoted := strconv.Quote(name); distance == best && !slices.Contains(closest, quoted) {
			closest = append(closest, quoted)
		}
	}
	if len(closest) == 0 {
		return ""
	}
	return "; did you mean " + oneOf(closest) + "?"
}

// editDistance counts the insertions, deletions, substitutions and swaps of adjacent bytes that
// turn a into b.
func editDistance(a, b string) int {
	var older, previous []int
	for i := range len(a) + 1 {
		row := make([]int, len(b)+1)
		for j := range row {
			switch {
			case i == 0 || j == 0:
				row[j] = i + j
			case a[i-1] == b[j-1]:
				row[j] = previous[j-1]
			default:
				row[j] = 1 + min(previous[j], row[j-1], previous[j-1])
				if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
					row[j] = min(row[j], older[j-2]+1)
				}
			}
		}
		older, previous = previous, row
	}
	return previous[len(b)]
}

// oneOf joins names as in "a, b or c".
func oneOf(names []string) string {
	if len(names) < 2 {
		return strings.Join(names, "")
	}
	return strings.Join(names[:len(names)-1], ", ") + " or " + names[len(names)-1]
}
