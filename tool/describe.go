package tool

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// A Description is what help, the manual pages and docs/cli.md say about a command.
type Description struct {
	Name    string // "backup", "cluster status"; "" for the program itself
	Usage   string // the syntax of its arguments
	Summary string // one line, without a full stop
	Words   []Description
	Options []Option

	Details string   // paragraphs separated by empty lines; indented lines keep their layout
	Example string   // shell commands and comments
	Aliases []string // other names for the last word of Name
	Group   string   // the heading under which the parent command lists it, if any
}

// An Option describes a command-line option.
type Option struct {
	Name    string // with its dashes
	Value   string // what follows it, such as "PATH"; "" if nothing does
	Summary string

	Short      string // a one-letter name with its dash, if it has one besides Name
	Connection bool   // whether it is one of the shared options that say how to connect
}

// Synopsis returns the option as help lists it, such as "-p, --port PORT".
func (o Option) Synopsis() string {
	text := strings.TrimSpace(o.Name + " " + o.Value)
	if o.Short != "" {
		text = o.Short + ", " + text
	}
	return text
}

// Describe returns all tools, in the order of the help text. The error is always nil.
func Describe() ([]Description, error) { return Program().Words, nil }

// Program describes the program itself. Its Words are the tools.
func Program() Description { return describe(newRoot()) }

// Synopsis returns the ways to call the command, one per line.
func (d Description) Synopsis() (lines []string) {
	for usage := range strings.SplitSeq(d.Usage, "\n") {
		lines = append(lines, strings.Join(strings.Fields("quorate "+d.Name+" "+usage), " "))
	}
	return lines
}

// OwnOptions returns the options other than the connection options.
func (d Description) OwnOptions() []Option {
	return slices.DeleteFunc(slices.Clone(d.Options), func(o Option) bool { return o.Connection })
}

// ConnectionOptions returns the options that say how to connect.
func (d Description) ConnectionOptions() []Option {
	return slices.DeleteFunc(slices.Clone(d.Options), func(o Option) bool { return !o.Connection })
}

// All returns d and the commands below it, each before its subcommands.
func (d Description) All() []Description {
	all := []Description{d}
	for _, w := range d.Words {
		all = append(all, w.All()...)
	}
	return all
}

// describe converts cmd and its visible subcommands.
func describe(cmd *cobra.Command) Description {
	d := Description{Name: pathOf(cmd), Usage: usageOf(cmd), Summary: cmd.Short, Options: optionsOf(cmd),
		Details: cmd.Long, Example: cmd.Example, Aliases: cmd.Aliases, Group: cmd.GroupID}
	for _, sub := range cmd.Commands() {
		if !sub.Hidden {
			d.Words = append(d.Words, describe(sub))
		}
	}
	return d
}

// usageOf returns the arguments of cmd, with a line for each way to call it.
func usageOf(cmd *cobra.Command) string {
	if !cmd.HasParent() {
		return programUsage
	}
	var forms []string
	if cmd.Runnable() {
		_, form, _ := strings.Cut(cmd.Use, " ")
		if !cmd.DisableFlagParsing && len(optionsOf(cmd)) > 0 && !strings.Contains(form, "[options]") {
			form = strings.TrimSpace(form + " [options]")
		}
		forms = append(forms, form)
	}
	if cmd.HasAvailableSubCommands() {
		forms = append(forms, "COMMAND [arguments]")
	}
	return strings.Join(forms, "\n")
}

// optionsOf returns the visible options of cmd, except for --help. Only numeric defaults are added
// to the text: others may come from the environment, and may be passwords.
func optionsOf(cmd *cobra.Command) (all []Option) {
	if pathOf(cmd) == "cli" {
		return clientOptions()
	}
	var common []Option
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		o := Option{Name: "--" + f.Name, Connection: isConnection(f)}
		if f.Shorthand != "" {
			o.Short = "-" + f.Shorthand
		}
		o.Value, o.Summary = pflag.UnquoteUsage(f)
		o.Value = strings.ToUpper(o.Value)
		if kind := f.Value.Type(); (kind == "int" || kind == "float64") && f.DefValue != "0" && f.DefValue != "-1" {
			o.Summary += " (default " + f.DefValue + ")"
		}
		if f.Name == "json" || f.Name == "wait" { // most commands have them, so they come last
			common = append(common, o)
		} else {
			all = append(all, o)
		}
	})
	return append(all, common...)
}
