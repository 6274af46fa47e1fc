package rladmin

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/manager/remote"
)

const prompt = "rladmin> "

// Prompt runs the lines that somebody types, or that a file has, until exit or its end. What goes wrong ends only the line.
func (s *Shell) Prompt(ctx context.Context) error {
	read := s.line
	if before, err := term.GetState(int(s.In.Fd())); err == nil {
		defer func() { _ = term.Restore(int(s.In.Fd()), before) }() // it may have gone meanwhile
		read = s.typed(ctx, s.In)
	}
	for {
		line, err := await(ctx, read)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		words, err := config.Split(line)
		switch {
		case err != nil:
			fmt.Fprintln(s.Out, "ERROR: a quote is not closed, or is closed in the middle of a word")
		case len(words) == 0:
		case words[0] == "exit" || words[0] == "quit":
			return nil
		default:
			if err := s.Run(ctx, words); err != nil {
				fmt.Fprintln(s.Out, err)
			}
		}
	}
}

// await reads a line, or returns when ctx ends.
func await(ctx context.Context, read func() (string, error)) (string, error) {
	type answer struct {
		line string
		err  error
	}
	got := make(chan answer, 1)
	go func() { // ends with the line, or with the process: nobody can be asked to stop typing
		line, err := read()
		got <- answer{line, err}
	}()
	select {
	case a := <-got:
		return a.line, a.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// line returns the next line of a file.
func (s *Shell) line() (string, error) {
	if s.read == nil {
		r := bufio.NewScanner(s.In)
		s.read = func() (string, error) {
			if !r.Scan() {
				return "", errors.Join(r.Err(), io.EOF)
			}
			return r.Text(), nil
		}
	}
	return s.read()
}

// secret asks for a line, which a terminal doesn't show.
func (s *Shell) secret(ctx context.Context, question string) (string, error) {
	fd := int(s.In.Fd())
	before, err := term.GetState(fd)
	if err != nil {
		text, err := await(ctx, s.line)
		if errors.Is(err, io.EOF) {
			err = errors.New("cannot prompt for input: there is no terminal, and standard input is at its end")
		}
		return text, err
	}
	defer func() { _ = term.Restore(fd, before) }() // it may have gone meanwhile
	fmt.Fprint(s.Out, question)
	defer fmt.Fprintln(s.Out)
	return await(ctx, func() (string, error) {
		b, err := term.ReadPassword(fd)
		return string(b), err
	})
}

// typed returns lines from a terminal. It is in raw mode only while somebody types, so that Ctrl-C ends what takes long.
func (s *Shell) typed(ctx context.Context, in *os.File) func() (string, error) {
	t := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{in, s.Out}, prompt)
	stuck := false // the last key was TAB, and there are several words: the next one lists them
	t.AutoCompleteCallback = func(line string, at int, pressed rune) (string, int, bool) {
		if pressed != '\t' {
			stuck = false
			return "", 0, false
		}
		typed, all := s.complete(ctx, line[:at])
		list := stuck && typed == line[:at]
		stuck = typed == line[:at] && len(all) > 1
		if list && stuck {
			fmt.Fprintln(t, strings.Join(all, "  ")) // the terminal draws the line anew below it
		}
		return typed + line[at:], len(typed), true
	}
	return func() (string, error) {
		fd := int(in.Fd())
		if wide, high, err := term.GetSize(fd); err == nil && wide > 0 {
			_ = t.SetSize(wide, high) // it only draws less well then
		}
		before, err := term.MakeRaw(fd)
		if err != nil {
			return "", err
		}
		line, err := t.ReadLine()
		if err == nil || errors.Is(err, io.EOF) {
			err = errors.Join(err, term.Restore(fd, before))
		}
		if errors.Is(err, io.EOF) {
			fmt.Fprintln(s.Out)
		}
		return line, err
	}
}

// complete returns a line with its last word as far as that is clear, and all words that it can become.
func (s *Shell) complete(ctx context.Context, line string) (string, []string) {
	begun := line[strings.LastIndexByte(line, ' ')+1:]
	before := strings.Fields(line[:len(line)-len(begun)])
	all := following(commands, before)
	if len(before) == 0 {
		all = append(all, "exit")
		if !s.inCluster(ctx) {
			all = []string{"cluster", "exit", "help"}
		}
		slices.Sort(all)
	}
	all = slices.DeleteFunc(all, func(word string) bool { return !strings.HasPrefix(word, begun) })
	switch len(all) {
	case 0:
		return line, nil
	case 1:
		return line + all[0][len(begun):] + " ", all
	}
	common := all[0]
	for _, word := range all {
		for !strings.HasPrefix(word, common) {
			common = common[:len(common)-1]
		}
	}
	return line + common[len(begun):], all
}

// inCluster reports whether this machine is in a cluster: else there is little that can be typed.
func (s *Shell) inCluster(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // somebody waits at the key
	defer cancel()
	in, err := s.Client.InCluster(ctx)
	var u *remote.Unreached
	return in || errors.As(err, &u)
}
