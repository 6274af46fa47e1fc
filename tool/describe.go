package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
)

// A Description is what manual pages and completion say about a command. They are made from
// what the command itself answers to --help, so they can't go stale.
type Description struct {
	Name    string // "backup", "cluster status"
	Usage   string // of its arguments
	Summary string // of one or more lines
	Words   []Description
	Options []Option
}

// An Option is one that a command takes.
type Option struct {
	Name    string // with its dashes
	Value   string // what follows it, such as "path"; "" if nothing does
	Summary string
}

// Describe returns all commands, in the order of the help text.
func Describe() ([]Description, error) { return describe("", commands()) }

func describe(before string, commands []Command) (all []Description, err error) {
	for _, c := range commands {
		d := Description{Name: before + c.Name, Usage: c.Usage, Summary: c.Summary}
		if c.words != nil {
			if d.Words, err = describe(d.Name+" ", c.words()); err != nil {
				return nil, err
			}
		}
		var h help
		if got := c.Run(context.Background(), []string{"--help"}, io.Discard, io.Discard); !errors.As(got, &h) {
			return nil, fmt.Errorf("quorate %s --help is answered by %v", d.Name, got)
		}
		d.Options = h.options
		if d.Name == "manager database" {
			d.Options = withOptionsOf(d.Options, databaseCopies)
		}
		all = append(all, d)
	}
	return all, nil
}

// withOptionsOf adds the options of words that parse their own flags.
func withOptionsOf(options []Option, words map[string]command) []Option {
	for _, word := range slices.Sorted(maps.Keys(words)) {
		var h help
		if !errors.As(words[word](context.Background(), []string{"--help"}, io.Discard, io.Discard), &h) {
			continue
		}
		for _, o := range h.options {
			if !slices.ContainsFunc(options, func(known Option) bool { return known.Name == o.Name }) {
				o.Summary = "with " + word + ": " + o.Summary
				options = append(options, o)
			}
		}
	}
	return options
}
