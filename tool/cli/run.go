package cli

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/respclient"
	"github.com/quorate/quorate/internal/retry"
)

// This file runs the commands of "quorate cli", the built-in replacement for redis-cli. Its output
// and error texts follow redis-cli, so that existing scripts keep working.

// Options select the server and the output format.
type Options struct {
	Host   string
	Port   int
	Socket string      // A Unix socket, which overrides Host and Port.
	TLS    *tls.Config // Nil disables TLS.
	// Login enables AUTH, even if Password is empty. User is optional.
	Login          bool
	User, Password string
	DB             int
	RESP3          bool

	Format          Format
	BetweenElements string // Separates array elements in the Raw format.
	BetweenReplies  string // Ends each reply in the Raw format.

	Repeat   int64 // How many times Run sends the command; negative means forever.
	Interval time.Duration
	Redirect bool // Follow MOVED and ASK redirections.
	Strict   bool // Run fails on an error reply.
}

// session holds the current connection and the settings with which to reconnect.
type session struct {
	Options
	out, errors io.Writer
	conn        *conn // Nil while disconnected.
	selected    int   // The connection's database.
	interactive bool  // Commands come from Lines.
	moved       bool  // The last command was redirected to Host and Port.
	asking      bool  // The redirection was ASK, so ASKING must be sent first.
}

// Run sends a command and prints the reply. The error's text is what redis-cli prints to standard
// error before it exits with status 1.
func Run(ctx context.Context, o Options, args []string, out, errors io.Writer) error {
	s := &session{Options: o, out: out, errors: errors}
	defer s.close()
	return s.command(ctx, args, o.Repeat)
}

// Lines runs one command per line until lines returns io.EOF. If a command fails, Lines prints the
// error and continues.
func Lines(ctx context.Context, o Options, lines func(prompt string) (string, error), out, errors io.Writer) error {
	s := &session{Options: o, out: out, errors: errors, interactive: true}
	defer s.close()
	if err := s.connect(ctx); err != nil {
		fmt.Fprintln(errors, err)
	}
	for ctx.Err() == nil {
		line, err := lines(s.prompt())
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		args, err := config.Split(line)
		if err != nil {
			fmt.Fprintln(out, "Invalid argument(s)")
			continue
		}
		if len(args) == 0 {
			continue
		}
		repeat, err := strconv.ParseInt(args[0], 10, 64)
		if repeated := err == nil && len(args) > 1; !repeated {
			repeat = 1
		} else if args = args[1:]; repeat <= 0 {
			fmt.Fprintln(out, "Invalid redis-cli repeat command option value.")
			continue
		}
		if word := strings.ToLower(args[0]); word == "quit" || word == "exit" {
			return nil
		}
		begun := time.Now()
		if err := s.command(ctx, args, repeat); err != nil {
			fmt.Fprintln(errors, err)
		}
		if took := time.Since(begun); took >= 500*time.Millisecond && s.Format == Typed {
			fmt.Fprintf(out, "(%.2fs)\n", took.Seconds())
		}
	}
	return ctx.Err()
}

// Reader returns a line source for Lines that reads from a file or pipe, without a prompt.
func Reader(in io.Reader) func(string) (string, error) {
	r := bufio.NewReader(in)
	return func(string) (string, error) {
		line, err := r.ReadString('\n')
		if errors.Is(err, io.EOF) && line != "" { // The last line has no newline.
			err = nil
		}
		return strings.TrimSuffix(line, "\n"), err
	}
}

func (s *session) prompt() string {
	switch {
	case s.conn == nil:
		return "not connected> "
	case s.Socket != "":
		return "redis " + s.Socket + s.database() + "> "
	}
	return s.Host + ":" + strconv.Itoa(s.Port) + s.database() + "> "
}

func (s *session) database() string {
	if s.selected == 0 {
		return ""
	}
	return "[" + strconv.Itoa(s.selected) + "]"
}

// command sends a command repeat times. It connects if necessary, and starts over after a
// redirection.
func (s *session) command(ctx context.Context, args []string, repeat int64) error {
	for {
		if s.conn == nil || s.moved {
			s.moved = false
			if err := s.connect(ctx); err != nil {
				return err
			}
		}
		if s.asking {
			s.asking = false
			if _, err := s.prepare("ASKING", "ASKING"); err != nil {
				return err
			}
		}
		if err := s.send(ctx, args, repeat); err != nil || !s.moved {
			return err
		}
	}
}

// send sends a command and prints the replies.
func (s *session) send(ctx context.Context, args []string, repeat int64) error {
	verbatim, name := isText(args), strings.ToLower(args[0])
	for ; repeat != 0; repeat-- {
		if err := s.conn.Send(args...); err != nil {
			return s.lost(err)
		}
		if isStream(name) {
			return s.stream(ctx, name, verbatim)
		}
		v, err := s.receive()
		if err != nil && name == "shutdown" {
			s.close()
			return nil
		}
		if err != nil {
			return s.lost(err)
		}
		if err := s.handle(v, verbatim); err != nil || s.moved {
			return err
		}
		if v.Kind != respclient.Error {
			if err := s.trackDB(name, args); err != nil {
				return err
			}
		}
		if s.Interval > 0 {
			if !retry.Sleep(ctx, s.Interval) {
				return ctx.Err()
			}
		}
	}
	return nil
}

// handle prints a reply, unless it is a redirection to follow or an error that must fail Run.
func (s *session) handle(v reply, verbatim bool) error {
	if s.Redirect && s.redirect(v) {
		return nil
	}
	if s.Strict && !s.interactive && v.Kind == respclient.Error {
		return errors.New(string(v.Text))
	}
	_, err := s.out.Write(s.print(nil, v, verbatim))
	return err
}

// receive returns the next reply, skipping push messages.
func (s *session) receive() (reply, error) {
	for {
		if v, err := s.conn.ReadReply(); err != nil || v.Kind != respclient.Push {
			return v, err
		}
	}
}

// lost closes a connection that has failed.
func (s *session) lost(err error) error {
	s.close()
	return fmt.Errorf("Error: %s", cause(err))
}

// isStream reports whether a command produces an endless stream of replies.
func isStream(name string) bool {
	return name == "monitor" || name == "subscribe" || name == "psubscribe" || name == "ssubscribe"
}

// stream prints replies until an error occurs or ctx ends.
func (s *session) stream(ctx context.Context, name string, verbatim bool) error {
	if name != "monitor" && s.Format != Raw {
		fmt.Fprintln(s.out, "Reading messages... (press Ctrl-C to quit)")
	}
	for {
		v, err := s.conn.ReadReply()
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return s.lost(err)
		}
		if err := s.handle(v, verbatim); err != nil || v.Kind == respclient.Error {
			return err
		}
	}
}

// redirect reports whether v is MOVED or ASK, and if so points the session at the new node.
func (s *session) redirect(v reply) bool {
	words := strings.Fields(string(v.Text))
	if v.Kind != respclient.Error || len(words) != 3 || words[0] != "MOVED" && words[0] != "ASK" {
		return false
	}
	at := strings.LastIndexByte(words[2], ':') // IPv6 addresses have no brackets here.
	port, err := strconv.Atoi(words[2][at+1:])
	if at < 0 || err != nil {
		return false
	}
	if at > 0 { // An empty host means the current one.
		s.Host = words[2][:at]
	}
	s.Port, s.moved, s.asking = port, true, words[0] == "ASK"
	if s.interactive {
		fmt.Fprintf(s.out, "-> Redirected to slot [%s] located at %s:%d\n", words[1], s.Host, s.Port)
	}
	return true
}

// trackDB updates the selected database after a successful command, so that a reconnect restores
// it. Changes of the login or protocol are not restored.
func (s *session) trackDB(name string, args []string) error {
	switch {
	case name == "select" && len(args) == 2:
		if db, err := strconv.Atoi(args[1]); err == nil {
			s.DB, s.selected = db, db
		}
	case name == "reset" && len(args) == 1:
		s.DB, s.selected = 0, 0
	case name == "auth" && s.DB != s.selected: // SELECT was refused before
		return s.selectDB()
	}
	return nil
}

// isText reports whether a command's reply is human-readable text, which is printed verbatim.
func isText(args []string) bool {
	words := make([]string, 2)
	for i := range min(len(args), 2) {
		words[i] = strings.ToLower(args[i])
	}
	switch words[0] {
	case "info", "lolwut":
		return true
	case "debug":
		return words[1] == "htstats" || words[1] == "htstats-key" || words[1] == "client-eviction"
	case "memory":
		return words[1] == "malloc-stats" || words[1] == "doctor"
	case "cluster":
		return len(args) == 2 && (words[1] == "nodes" || words[1] == "info")
	case "client":
		return words[1] == "list" || words[1] == "info"
	case "latency":
		return len(args) == 3 && words[1] == "graph" || len(args) == 2 && words[1] == "doctor"
	}
	return false
}
