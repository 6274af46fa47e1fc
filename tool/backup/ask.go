package backup

import (
	"context"
	"errors"
	"strings"

	"github.com/quorate/quorate/internal/respclient"
)

// This file lets other command-line tools send single commands with this package's connection code,
// including its TLS and authentication, and classify the error replies.

// Ask sends one command on a new connection and returns the text of its reply, or "" for an
// integer. An error reply is a Refusal.
func (a Access) Ask(ctx context.Context, addr string, args ...string) (string, error) {
	text, err := a.ask(ctx, addr, args)
	if refused, ok := errors.AsType[refusal](err); ok {
		return "", &Refusal{Addr: addr, Text: refused.text}
	}
	return text, err
}

func (a Access) ask(ctx context.Context, addr string, args []string) (string, error) {
	c, err := a.dial(ctx, addr)
	if err != nil {
		return "", err
	}
	defer c.close()
	r, err := c.do(args...)
	if r.Kind == respclient.Integer {
		return "", err
	}
	return string(r.Text), err
}

// Refusal is an error reply.
type Refusal struct{ Addr, Text string }

// Error implements error.
func (r *Refusal) Error() string { return r.Addr + ": " + strings.TrimPrefix(r.Text, "ERR ") }

// Passing reports whether the error is temporary, so that a retry may succeed.
func (r *Refusal) Passing() bool {
	return isPassing(refusal{r.Addr, r.Text}) || strings.Contains(r.Text, "has no leader") || strings.Contains(r.Text, "not the leader")
}

// Code returns the first word of the reply.
func (r *Refusal) Code() string { return refusal{r.Addr, r.Text}.code() }

// Moved returns the address in a MOVED redirect.
func (r *Refusal) Moved() (addr string, ok bool) { return moved(refusal{r.Addr, r.Text}) }

// UnknownCommand reports whether the server does not have the command.
func (r *Refusal) UnknownCommand() bool { return refusal{r.Addr, r.Text}.unknownCommand() }
