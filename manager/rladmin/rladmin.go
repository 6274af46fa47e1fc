package rladmin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// Shell runs rladmin commands against one manager.
type Shell struct {
	Client *remote.Client
	Out    io.Writer
	In     *os.File // where lines and passwords come from

	read func() (string, error) // reads the next line of In; created on first use
}

// call is one invocation of a command, with its parsed arguments.
type call struct {
	context.Context
	*Shell
	words  []string            // the words that matched the form's placeholders and alternatives
	values map[string][]string // by keyword
}

// value returns the value of a keyword, or "" if it was not given.
func (c *call) value(name string) string { return strings.Join(c.values[name], " ") }

func (c *call) has(name string) bool { _, ok := c.values[name]; return ok }

func (c *call) say(format string, args ...any) { fmt.Fprintf(c.Out, format, args...) }

// Run parses and runs one command.
func (s *Shell) Run(ctx context.Context, words []string) error {
	if len(words) > 1 && (words[0] == "help" || words[0] == "?") {
		text := helpOn(words[1:])
		if text == "" {
			return fmt.Errorf("ERROR: %w", unknown(commands, words[1:]))
		}
		_, err := io.WriteString(s.Out, text)
		return err
	}
	found, chosen, values, err := parse(commands, words)
	if err == nil {
		err = found.run(&call{Context: ctx, Shell: s, words: chosen, values: values})
	}
	if err != nil {
		return fmt.Errorf("ERROR: %w", explained(err))
	}
	return nil
}

// hints maps error codes to next steps in rladmin's syntax. They override those of remote.Next.
var hints = map[string]string{
	"node_not_in_cluster": "cluster create name cluster.local username <email> password <password>, or cluster join nodes <ip> username <email> password <password>",
	"access_denied":       "give the username and password of an administrator of that cluster",
	"db_not_found":        "run status databases to list the databases",
	"node_not_found":      "run status nodes to list the nodes",
	"shard_not_exist":     "run status shards to list the shards",
	"shard_is_slave":      "run status shards to see which shards are masters",
	"invalid_param":       "run info db or info cluster to see the field names",
}

func explained(err error) error {
	var r *remote.Refusal
	if errors.As(err, &r) && hints[r.Code] != "" {
		return fmt.Errorf("%w. Next: %s", err, hints[r.Code])
	}
	return remote.WithNext(err)
}
