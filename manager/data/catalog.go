package data

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
)

// The web console lets users run commands on a database. For that, the manager needs each command's
// syntax for help, and its flags and keys for the audit log.
//
// Descriptions of commands come from the system database's server on this machine, which holds no
// user data. The caller's ACL may forbid COMMAND, and the audit log must not depend on it.

// commandInfo describes a command or a subcommand.
type commandInfo struct {
	Summary string `json:"summary"`
	Syntax  string `json:"syntax"`
	// PerNode is set if, in cluster mode, the command covers only the node that receives it.
	PerNode bool `json:"per_node,omitempty"`

	readOnly  bool
	writes    bool
	container bool // it has subcommands
}

// catalog caches the descriptions of all commands. Safe for concurrent use.
type catalog struct {
	socket func() string

	mu       sync.Mutex
	release  string                  // of the server that described them
	commands map[string]*commandInfo // by upper-case name, such as "CONFIG GET"
}

// ask sends a command to the system database.
func (c *catalog) ask(ctx context.Context, args ...string) (reply, error) {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	socket, err := new(net.Dialer).DialContext(ctx, "unix", c.socket())
	if err != nil {
		return reply{}, fmt.Errorf("look up commands in the system database: %w", err)
	}
	budget := replyBudget
	return newConn(ctx, socket, &budget).do(args...)
}

// load returns all commands, and reads them again after the system database's release has changed.
func (c *catalog) load(ctx context.Context, release string) (map[string]*commandInfo, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.commands) > 0 && c.release == release {
		return c.commands, nil
	}
	infos, err := c.ask(ctx, "COMMAND")
	if err != nil {
		return nil, err
	}
	docs, err := c.ask(ctx, "COMMAND", "DOCS")
	if err != nil {
		return nil, err
	}
	if infos.kind != typeArray || docs.kind != typeArray {
		return nil, fmt.Errorf("look up commands in the system database: %s", cmp.Or(infos.text, docs.text))
	}
	c.commands, c.release = map[string]*commandInfo{}, release
	c.addLocked(infos, docs)
	return c.commands, nil
}

// addLocked adds the commands in replies to COMMAND and COMMAND DOCS, with their subcommands.
func (c *catalog) addLocked(infos, docs reply) {
	for _, info := range infos.items {
		name, flags, tips, subcommands := info.item(0).text, info.item(2), info.item(7), info.item(9)
		doc := docs.field(name)
		c.commands[strings.ToUpper(strings.ReplaceAll(name, "|", " "))] = &commandInfo{
			Summary:   doc.field("summary").text,
			Syntax:    syntax(doc.field("arguments"), " "),
			PerNode:   tips.has("request_policy:all_shards") || tips.has("request_policy:all_nodes"),
			readOnly:  flags.has("readonly"),
			writes:    flags.has("write"),
			container: len(subcommands.items) > 0,
		}
		c.addLocked(subcommands, doc.field("subcommands"))
	}
}

// syntax formats the arguments in COMMAND DOCS as Redis's documentation does.
func syntax(arguments reply, separator string) string {
	var parts []string
	for _, argument := range arguments.items {
		text, token, flags := argument.field("name").text, argument.field("token").text, argument.field("flags")
		switch argument.field("type").text {
		case "pure-token":
			text = ""
		case "block":
			text = syntax(argument.field("arguments"), " ")
		case "oneof":
			if text = syntax(argument.field("arguments"), " | "); token != "" || !flags.has("optional") {
				text = "<" + text + ">"
			}
		}
		whole := strings.TrimSpace(token + " " + text)
		if flags.has("multiple_token") {
			text = whole
		}
		if flags.has("multiple") {
			whole += " [" + text + " ...]"
		}
		if flags.has("optional") {
			whole = "[" + whole + "]"
		}
		parts = append(parts, whole)
	}
	return strings.Join(parts, separator)
}

// keys returns the escaped keys of a command, shortened for the audit log.
func (c *catalog) keys(ctx context.Context, args []string) (keys []string, err error) {
	const maxKeys, maxLength = 100, 256
	r, err := c.ask(ctx, append([]string{"COMMAND", "GETKEYS"}, args...)...)
	for i, key := range r.items { // a command without keys gets an error reply
		if i == maxKeys {
			return append(keys, "..."), nil
		}
		if len(key.text) > maxLength {
			key.text = key.text[:maxLength] + "..."
		}
		keys = append(keys, escape(key.text))
	}
	return keys, err
}
