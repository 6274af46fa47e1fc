package rladmin

import (
	"bufio"
	"cmp"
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

// Prompt runs commands from a terminal or a file until "exit" or the end of input. If a command
// fails, it prints the error and continues.
func (s *Shell) Prompt(ctx context.Context) error {
	read := s.line
	if before, err := term.GetState(int(s.In.Fd())); err == nil {
		defer func() { _ = term.Restore(int(s.In.Fd()), before) }() // the terminal may be closed
		read = s.terminalReader(ctx, s.In)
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
	go func() { // the read cannot be canceled, so this may run until the process exits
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

// line returns the next line of input that is not a terminal.
func (s *Shell) line() (string, error) {
	if s.read == nil {
		r := bufio.NewScanner(s.In)
		s.read = func() (string, error) {
			if !r.Scan() {
				return "", cmp.Or(r.Err(), io.EOF)
			}
			return r.Text(), nil
		}
	}
	return s.read()
}

// secret prompts for a line without echo. Without a terminal, it reads the next line of input.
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
	defer func() { _ = term.Restore(fd, before) }() // the terminal may be closed
	fmt.Fprint(s.Out, question)
	defer fmt.Fprintln(s.Out)
	return await(ctx, func() (string, error) {
		b, err := term.ReadPassword(fd)
		return string(b), err
	})
}

// terminalReader returns a function that reads a line with tab completion. The terminal is in raw
// mode only during input, so that Ctrl-C can interrupt a running command.
func (s *Shell) terminalReader(ctx context.Context, in *os.File) func() (string, error) {
	t := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{in, s.Out}, prompt)
	stuck := false // the last key was an ambiguous TAB; another TAB lists the candidates
	t.AutoCompleteCallback = func(line string, at int, pressed rune) (string, int, bool) {
		if pressed != '\t' {
			stuck = false
			return "", 0, false
		}
		typed, all := s.complete(ctx, line[:at])
		list := stuck && typed == line[:at]
		stuck = typed == line[:at] && len(all) > 1
		if list && stuck {
			fmt.Fprintln(t, strings.Join(all, "  ")) // the terminal redraws the input line below
		}
		return typed + line[at:], len(typed), true
	}
	return func() (string, error) {
		fd := int(in.Fd())
		if wide, high, err := term.GetSize(fd); err == nil && wide > 0 {
			_ = t.SetSize(wide, high) // a failure affects only the display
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

// complete extends the last word of a line as far as it is unambiguous. It returns the new line and
// all candidates.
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

// inCluster reports whether completion should offer the commands that need a cluster. It assumes so
// if the manager is unreachable.
func (s *Shell) inCluster(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second) // the user is waiting for completion
	defer cancel()
	in, err := s.Client.InCluster(ctx)
	var u *remote.Unreached
	return in || errors.As(err, &u)
}
