package tool

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// The widths of help, in columns. The default applies if the output is not a terminal.
const (
	minWidth     = 40
	defaultWidth = 80
	maxWidth     = 120
)

// settingsIntro starts the list of LDAP or SSO settings. Scripts read that list from the help, so
// it stays on one line unless the width of a terminal is known.
const settingsIntro = "The names are "

// helpTopic returns the command below cmd that words name.
func helpTopic(cmd *cobra.Command, words []string) (*cobra.Command, error) {
	for _, word := range words {
		if !cmd.HasSubCommands() || strings.HasPrefix(word, "-") {
			break
		}
		next := child(cmd, word)
		if next == nil {
			return cmd, unknownVerb(cmd, word, true)
		}
		cmd = next
	}
	return cmd, nil
}

// showHelp is "quorate help".
func showHelp(c *call) action {
	return func(_ context.Context, words []string, out, _ io.Writer) error {
		topic, err := helpTopic(c.cmd.Root(), words)
		if err == nil {
			writeHelp(out, topic)
		}
		return err
	}
}

// terminalWidth returns COLUMNS or the width of the terminal that w writes to, or 0 if unknown.
func terminalWidth(w io.Writer) int {
	width, _ := strconv.Atoi(os.Getenv("COLUMNS"))
	if file, ok := w.(*os.File); ok && width <= 0 {
		width, _, _ = term.GetSize(int(file.Fd())) // fails if it is not a terminal
	}
	if width <= 0 {
		return 0
	}
	return min(max(width, minWidth), maxWidth)
}

// A helpPage collects the text of help, wrapped to a width.
type helpPage struct {
	strings.Builder
	width int
}

// writeHelp prints the help of cmd.
func writeHelp(w io.Writer, cmd *cobra.Command) {
	d, known := describe(cmd), terminalWidth(w)
	p := &helpPage{width: cmp.Or(known, defaultWidth)}
	p.wrap("", "", d.Summary+".")
	if d.Details != "" {
		p.WriteString("\n")
	}
	for line := range strings.Lines(d.Details) {
		if known == 0 && strings.HasPrefix(line, settingsIntro) {
			p.WriteString(strings.TrimSpace(line) + "\n")
			continue
		}
		indent := line[:len(line)-len(strings.TrimLeft(line, " "))]
		p.wrap(indent, indent, line)
	}
	p.WriteString("\nUsage:\n")
	for _, line := range d.Synopsis() {
		p.wrap("  ", "      ", line)
	}
	if len(d.Aliases) > 0 {
		p.WriteString("\nAliases:\n  " + strings.Join(d.Aliases, ", ") + "\n")
	}
	p.commands(d.Words)
	p.examples(d.Example)
	p.options("Options", d.OwnOptions())
	p.options("Connection options", d.ConnectionOptions())
	if len(d.Words) > 0 {
		p.WriteString("\n")
		p.wrap("", "", fmt.Sprintf("Run \"%s COMMAND --help\" for details about a command.", cmd.CommandPath()))
	}
	_, _ = io.WriteString(w, p.String()) // a closed pipe is the reader's choice
}

// wrap writes text after the prefix first, and starts each further line with indent.
func (p *helpPage) wrap(first, indent, text string) {
	p.fill(first, indent, "", strings.Fields(text))
}

// fill writes as many parts on each line as fit, and ends all lines but the last with suffix.
func (p *helpPage) fill(first, indent, suffix string, parts []string) {
	line := first
	for i, part := range parts {
		switch {
		case i == 0:
			line += part
		case len(line)+1+len(part)+len(suffix) > p.width:
			p.WriteString(line + suffix + "\n")
			line = indent + part
		default:
			line += " " + part
		}
	}
	p.WriteString(strings.TrimRight(line, " ") + "\n")
}

// row writes a name and its explanation. The explanation starts at the given column, or on the
// next line if the name is too long.
func (p *helpPage) row(name string, column int, text string) {
	name, indent := "  "+name+"  ", strings.Repeat(" ", column)
	if len(name) > column {
		p.WriteString(strings.TrimRight(name, " ") + "\n")
		name = ""
	}
	p.wrap(name+indent[len(name):], indent, text)
}

// commands lists subcommands under the headings of their groups.
func (p *helpPage) commands(all []Description) {
	column := 0
	for _, d := range all {
		column = max(column, len(lastWord(d.Name))+4)
	}
	for i, d := range all {
		if i == 0 || d.Group != all[i-1].Group {
			p.WriteString("\n" + cmp.Or(d.Group, "Commands") + ":\n")
		}
		p.row(lastWord(d.Name), column, d.Summary)
	}
}

// lastWord returns the last word of a command's path.
func lastWord(path string) string { return path[strings.LastIndexByte(path, ' ')+1:] }

// examples writes comments and commands. A long command continues after a backslash, before one of
// its options or settings, so that it can still be pasted into a shell.
func (p *helpPage) examples(text string) {
	p.WriteString("\nExamples:\n")
	for line := range strings.Lines(text) {
		if comment, ok := strings.CutPrefix(line, "# "); ok {
			p.wrap("  # ", "  # ", comment)
			continue
		}
		var parts []string
		for word := range strings.FieldsSeq(line) {
			last := len(parts) - 1
			if last < 0 || startsPart(parts[last], word) {
				parts = append(parts, word)
			} else {
				parts[last] += " " + word
			}
		}
		p.fill("  ", "      ", ` \`, parts)
	}
}

// startsPart reports whether an example may be broken between the text before and word.
func startsPart(before, word string) bool {
	quoted := strings.Count(before, "'")%2 == 1
	isValue := strings.HasPrefix(before, "-") && !strings.Contains(before, " ")
	return !quoted && (word[0] == '-' || strings.Contains(word, "=") && !isValue)
}

// options writes a section of options, if there are any. Long names are aligned with each other.
func (p *helpPage) options(title string, all []Option) {
	if len(all) == 0 {
		return
	}
	hasShort := slices.ContainsFunc(all, func(o Option) bool { return o.Short != "" })
	names, column := make([]string, len(all)), 8
	for i, o := range all {
		if names[i] = o.Synopsis(); hasShort && strings.HasPrefix(names[i], "--") {
			names[i] = "    " + names[i]
		}
		if needed := len(names[i]) + 4; needed <= p.width*2/5 {
			column = max(column, needed)
		}
	}
	p.WriteString("\n" + title + ":\n")
	for i, o := range all {
		p.row(names[i], column, o.Summary)
	}
}
