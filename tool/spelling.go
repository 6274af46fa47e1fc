package tool

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// This file rewrites the command line of a quorate subcommand into the form that the cobra library
// parses. The subcommands thereby accept these spellings in addition to cobra's:
//
//   - An option has one dash or two, whatever the length of its name: -from x, --h=localhost.
//     Consequently one-letter options cannot be combined.
//   - Options may precede the verb: "manager database --json list".
//   - "--" protects the next argument. Known options after that argument are still options.
//     In a command that runs a program, it protects all remaining arguments.
//   - Where -h is the host, it asks for help if it comes last and does not follow another option.
//   - "help" after a group asks for help: "cluster help".
//
// Values are passed on as substrings of the arguments, never as copies, so that hide can overwrite
// a password in the process's command line.

// runsProgramKey is the annotation of a command whose arguments end with "-- PROGRAM ...". Its
// action receives that "--" as a word.
const runsProgramKey = "program"

// respell finds the command that args name. It returns the remaining arguments in the form
// "--name value ... -- word ...". With an error it returns the command that the error is about.
func respell(root *cobra.Command, args []string) (cmd *cobra.Command, rest []string, err error) {
	cmd, args = child(root, args[0]), args[1:]
	for cmd.HasSubCommands() {
		if len(args) > 0 && args[0] == "help" {
			cmd, err = helpTopic(cmd, args[1:])
			return cmd, []string{"--help"}, err
		}
		next, rest, err := findVerb(cmd, args)
		switch {
		case next != nil:
			cmd, args = next, rest
			continue
		case err == pflag.ErrHelp, len(args) > 0 && args[0] == "-h":
			return cmd, []string{"--help"}, nil
		case err != nil:
			return cmd, nil, err
		case !cmd.Runnable():
			return cmd, nil, usageError(cmd, "missing command: expected %s", oneOf(verbNames(cmd)))
		}
		break
	}
	if cmd.DisableFlagParsing {
		return cmd, args, nil
	}
	rest, err = respellOptions(cmd, args)
	return cmd, rest, err
}

// findVerb returns the subcommand that the first word in args names, and args without that word.
// It returns nil if there is no word, and pflag.ErrHelp if --help precedes it.
func findVerb(cmd *cobra.Command, args []string) (next *cobra.Command, rest []string, err error) {
	for i := 0; i < len(args); i++ {
		from := i
		if args[i] == "--" {
			if i++; i == len(args) {
				break
			}
		} else if name, _, attached, ok := splitOption(args[i]); ok {
			switch f := lookupBelow(cmd, name); {
			case f == nil:
				return nil, nil, unknownOption(cmd, args[i])
			case f.Name == "help":
				return nil, nil, pflag.ErrHelp
			case takesValue(f) && !attached:
				i++
			}
			continue
		}
		if args[i] == "" && cmd.Annotations[ignoresEmptyKey] != "" {
			break
		}
		if next = child(cmd, args[i]); next == nil {
			return nil, nil, unknownVerb(cmd, args[i], i == 0)
		}
		return next, slices.Concat(args[:from], args[i+1:]), nil
	}
	return nil, nil, nil
}

// respellOptions rewrites the arguments of a command that has been found.
func respellOptions(cmd *cobra.Command, args []string) ([]string, error) {
	var options, words []string
	afterWord, afterDashes := true, false
	for i := 0; i < len(args); i++ {
		if args[i] == "--" {
			if cmd.Annotations[runsProgramKey] != "" && len(words) > 0 {
				words = append(words, args[i:]...)
				break
			}
			if i++; i < len(args) {
				words = append(words, args[i])
			}
			afterWord, afterDashes = true, true
			continue
		}
		name, value, attached, ok := splitOption(args[i])
		f, last := lookup(cmd, name), i == len(args)-1
		switch {
		case !ok, f == nil && afterDashes:
			words, afterWord = append(words, args[i]), true
			continue
		case f == nil:
			return nil, unknownOption(cmd, args[i])
		case f.Name == "help", args[i] == "-h" && last && afterWord:
			return []string{"--help"}, nil
		case !takesValue(f) && attached:
			options = append(options, "--"+f.Name+"="+value)
		case !takesValue(f):
			options = append(options, "--"+f.Name)
		case attached:
			options = append(options, "--"+f.Name, value)
		case last:
			return nil, usageError(cmd, "%s needs a value", args[i])
		default:
			i++
			options = append(options, "--"+f.Name, args[i])
		}
		afterWord = false
	}
	if cmd.Annotations[ignoresEmptyKey] != "" {
		words = slices.DeleteFunc(words, func(word string) bool { return word == "" })
	}
	return slices.Concat(options, []string{"--"}, words), nil
}

// splitOption splits -name, --name, -name=value or --name=value. ok is false for other arguments.
func splitOption(arg string) (name, value string, attached, ok bool) {
	if len(arg) < 2 || arg[0] != '-' {
		return "", "", false, false
	}
	name, value, attached = strings.Cut(strings.TrimPrefix(arg[1:], "-"), "=")
	return name, value, attached, true
}

// takesValue reports whether f consumes the next argument.
func takesValue(f *pflag.Flag) bool { return f.NoOptDefVal == "" }

// lookup returns the option of cmd with the given long or one-letter name, or nil.
func lookup(cmd *cobra.Command, name string) *pflag.Flag {
	if len(name) == 1 {
		return cmd.Flags().ShorthandLookup(name)
	}
	return cmd.Flags().Lookup(name)
}

// lookupBelow is lookup for an option that precedes the verb. The first command at or below cmd
// that has the option decides whether it takes a value. A mere group has no options of its own.
func lookupBelow(cmd *cobra.Command, name string) *pflag.Flag {
	if f := lookup(cmd, name); f != nil && cmd.Runnable() {
		return f
	}
	for _, sub := range cmd.Commands() {
		if f := lookupBelow(sub, name); f != nil {
			return f
		}
	}
	return nil
}

// child returns the subcommand with the given name or alias, or nil.
func child(cmd *cobra.Command, name string) *cobra.Command {
	for _, sub := range cmd.Commands() {
		if sub.Name() == name || sub.HasAlias(name) {
			return sub
		}
	}
	return nil
}
