package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"
	"golang.org/x/term"

	"github.com/quorate/quorate/certs"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/version"
	"github.com/quorate/quorate/tool/cli"
)

// cliOption is an option of redis-cli.
type cliOption struct {
	names []string
	value string // The name of its value in help, or "" if it takes none.
	usage string
	set   func(c *cliCall, value string) error
}

// cliCall holds the parsed options of "quorate cli".
type cliCall struct {
	cli.Options
	identity          certs.Identity
	trust             certs.Trust
	sni               string
	tls, insecure     bool
	ask, quiet        bool
	lastFromInput     bool
	tag               string // the argument that standard input replaces
	quoted            bool
	script            string // The script file of --eval.
	scan              bool
	pattern           string
	resp2             bool
	secrets           []string // Arguments to overwrite with hide.
	version, wantHelp bool
}

var cliOptions = []cliOption{
	{[]string{"-h"}, "HOST", "Server host (default 127.0.0.1)", func(c *cliCall, v string) error { c.Host = v; return nil }},
	{[]string{"-p"}, "PORT", "Server port (default 6379)", func(c *cliCall, v string) (err error) {
		if c.Port, err = strconv.Atoi(v); err != nil || c.Port < 0 || c.Port > math.MaxUint16 {
			err = errors.New("Invalid server port.")
		}
		return err
	}},
	{[]string{"-s"}, "SOCKET", "Connect to this Unix socket", func(c *cliCall, v string) error { c.Socket = v; return nil }},
	{[]string{"-u"}, "URL", "Server URL: redis://user:password@host:port/db, or rediss:// for TLS", (*cliCall).url},
	{[]string{"-a", "--pass"}, "PASSWORD", "Log in with this password. Other users of this machine may see it, so prefer the environment variable REDISCLI_AUTH", func(c *cliCall, v string) error {
		c.secrets, c.Login, c.Password = append(c.secrets, v), true, strings.Clone(v)
		return nil
	}},
	{[]string{"--user"}, "NAME", "Log in as this ACL user", func(c *cliCall, v string) error { c.User = v; return nil }},
	{[]string{"--askpass"}, "", "Prompt for the password", func(c *cliCall, _ string) error { c.ask = true; return nil }},
	{[]string{"--no-auth-warning"}, "", "Do not warn about a password on the command line", func(c *cliCall, _ string) error { c.quiet = true; return nil }},
	{[]string{"-n"}, "DB", "Select this database", func(c *cliCall, v string) (err error) { c.DB, err = strconv.Atoi(v); return err }},
	{[]string{"-r"}, "N", "Send the command N times; -1 repeats it forever", func(c *cliCall, v string) (err error) {
		c.Repeat, err = strconv.ParseInt(v, 10, 64)
		return err
	}},
	{[]string{"-i"}, "SECONDS", "Wait this long after each command", func(c *cliCall, v string) error {
		seconds, err := strconv.ParseFloat(v, 64)
		c.Interval = time.Duration(seconds * float64(time.Second))
		return err
	}},
	{[]string{"-x"}, "", "Read the last argument from standard input", func(c *cliCall, _ string) error { c.lastFromInput = true; return nil }},
	{[]string{"-X"}, "TAG", "Replace the argument TAG with standard input", func(c *cliCall, v string) error { c.tag = v; return nil }},
	{[]string{"--eval"}, "FILE", "Run the Lua script in FILE. The keys follow, then a comma, then the arguments", func(c *cliCall, v string) error { c.script = v; return nil }},
	{[]string{"--scan"}, "", "List all keys of the server", func(c *cliCall, _ string) error { c.scan = true; return nil }},
	{[]string{"--pattern"}, "PATTERN", "With --scan, list only keys that match PATTERN", func(c *cliCall, v string) error { c.pattern = v; return nil }},
	{[]string{"--quoted-input"}, "", `Treat arguments as quoted strings, with escapes such as "\x00"`, func(c *cliCall, _ string) error { c.quoted = true; return nil }},
	{[]string{"-c"}, "", "Follow cluster redirections", func(c *cliCall, _ string) error { c.Redirect = true; return nil }},
	{[]string{"-e"}, "", "Exit with status 1 after an error reply to a command given as arguments", func(c *cliCall, _ string) error { c.Strict = true; return nil }},
	{[]string{"-2"}, "", "Use RESP2 (the default)", func(c *cliCall, _ string) error { c.resp2 = true; return nil }},
	{[]string{"-3"}, "", "Use RESP3", func(c *cliCall, _ string) error { c.RESP3 = true; return nil }},
	{[]string{"--raw"}, "", "Print replies without their types (the default unless standard output is a terminal)", func(c *cliCall, _ string) error { c.Format = cli.Raw; return nil }},
	{[]string{"--no-raw"}, "", "Print replies with their types", func(c *cliCall, _ string) error { c.Format = cli.Typed; return nil }},
	{[]string{"--csv"}, "", "Print replies as CSV", func(c *cliCall, _ string) error { c.Format = cli.CSV; return nil }},
	{[]string{"-d"}, "TEXT", "Separate the elements of a raw reply with TEXT (default newline)", func(c *cliCall, v string) error { c.BetweenElements = v; return nil }},
	{[]string{"-D"}, "TEXT", "End each raw reply with TEXT (default newline)", func(c *cliCall, v string) error { c.BetweenReplies = v; return nil }},
	{[]string{"--tls"}, "", "Connect with TLS", func(c *cliCall, _ string) error { c.tls = true; return nil }},
	{[]string{"--sni"}, "NAME", "Server name for TLS (SNI), which the server's certificate must contain", func(c *cliCall, v string) error { c.sni = v; return nil }},
	{[]string{"--cacert"}, "FILE", "Verify the server with the CA certificates in FILE", func(c *cliCall, v string) error { c.trust.File = v; return nil }},
	{[]string{"--cacertdir"}, "DIR", "Verify the server with the CA certificates in DIR", func(c *cliCall, v string) error { c.trust.Dir = v; return nil }},
	{[]string{"--cert"}, "FILE", "Present the client certificate in FILE", func(c *cliCall, v string) error { c.identity.CertFile = v; return nil }},
	{[]string{"--key"}, "FILE", "Read the private key of --cert from FILE", func(c *cliCall, v string) error { c.identity.KeyFile = v; return nil }},
	{[]string{"--insecure"}, "", "Do not verify the server's certificate", func(c *cliCall, _ string) error { c.insecure = true; return nil }},
	{[]string{"-v", "--version"}, "", "Print the version", func(c *cliCall, _ string) error { c.version = true; return nil }},
	{[]string{"--help"}, "", "Show this help", func(c *cliCall, _ string) error { c.wantHelp = true; return nil }},
}

// cliUnsupported lists the options of redis-cli 7.0 that are not implemented.
var cliUnsupported = []string{"--bigkeys", "--cluster", "--functions-rdb", "--hotkeys", "--intrinsic-latency", "--json", "--latency", "--latency-dist",
	"--latency-history", "--ldb", "--ldb-sync-mode", "--lru-test", "--memkeys", "--memkeys-samples", "--pipe", "--pipe-timeout", "--quoted-json",
	"--quoted-pattern", "--rdb", "--replica", "--show-pushes", "--slave", "--stat", "--tls-ciphers", "--tls-ciphersuites", "--verbose"}

func (c *cliCall) url(text string) error {
	s, db, err := parseURL(strings.Clone(text))
	if err != nil {
		return err
	}
	host, port, err := net.SplitHostPort(s.addr)
	if err != nil {
		return err
	}
	if c.Port, err = strconv.Atoi(port); err != nil {
		return err
	}
	c.Host, c.User, c.tls = host, s.user, c.tls || s.tls
	if s.password != "" {
		c.secrets, c.Login, c.Password = append(c.secrets, text), true, s.password
	}
	if db != "" {
		c.DB, err = strconv.Atoi(db)
	}
	return err
}

// parseCLI parses the options, and returns the remaining arguments as the command.
func parseCLI(args []string) (c *cliCall, command []string, err error) {
	c = &cliCall{Options: cli.Options{Host: "127.0.0.1", Port: 6379, Repeat: 1, BetweenElements: "\n", BetweenReplies: "\n"}}
	for len(args) > 0 && strings.HasPrefix(args[0], "-") {
		name := args[0]
		i := slices.IndexFunc(cliOptions, func(o cliOption) bool { return slices.Contains(o.names, name) })
		switch {
		case slices.Contains(cliUnsupported, name):
			return nil, nil, fmt.Errorf("%s is not supported: use Redis's own redis-cli, or \"quorate cluster\" for most of --cluster", name)
		case name == "-h" && len(args) == 1:
			c.wantHelp = true
			return c, nil, nil
		case i < 0 || cliOptions[i].value != "" && len(args) == 1:
			return nil, nil, fmt.Errorf("Unrecognized option or bad number of args for: '%s'", name)
		}
		o, value := cliOptions[i], ""
		if args = args[1:]; o.value != "" {
			value, args = args[0], args[1:]
		}
		var number *strconv.NumError
		if err := o.set(c, value); errors.As(err, &number) {
			return nil, nil, fmt.Errorf("%s needs a number", name) // err could quote part of a URL.
		} else if err != nil {
			return nil, nil, err
		}
	}
	return c, args, c.check()
}

// check rejects conflicting options.
func (c *cliCall) check() error {
	switch {
	case c.Redirect && c.Socket != "":
		return errors.New("Options -c and -s are mutually exclusive.")
	case c.resp2 && c.RESP3:
		return errors.New("Options -2 and -3 are mutually exclusive.")
	case c.lastFromInput && c.tag != "":
		return errors.New("Options -x and -X are mutually exclusive.")
	case !c.tls && (c.insecure || c.sni != "" || c.identity != certs.Identity{} || c.trust != certs.Trust{}):
		return errors.New("the TLS options require --tls") // Do not send a password unencrypted.
	}
	return nil
}

// clientOptions describes the options for help and completion.
func clientOptions() (all []Option) {
	for _, o := range cliOptions {
		described := Option{Name: o.names[len(o.names)-1], Value: o.value, Summary: o.usage}
		if len(o.names) > 1 {
			described.Short = o.names[0]
		}
		all = append(all, described)
	}
	return all
}

// runClient is what the program does under the name redis-cli. It reads the options as redis-cli
// does: the first argument that is not an option starts the command, and the rest is the server's.
func runClient(ctx context.Context, args []string, out, progress io.Writer) error {
	c, command, err := parseCLI(args)
	switch {
	case err != nil:
		return err
	case c.wantHelp:
		return pflag.ErrHelp
	case c.version:
		_, err := fmt.Fprintf(out, "redis-cli %s (Quorate %s)\n", version.Redis, version.Number)
		return err
	}
	if c.Login && !c.quiet {
		fmt.Fprintln(progress, "Warning: Using a password with '-a' or '-u' option on the command line interface may not be safe.")
	}
	hide(c.secrets)
	if password, ok := os.LookupEnv("REDISCLI_AUTH"); ok && !c.Login {
		c.Login, c.Password = true, password
	}
	if c.ask {
		if c.Password, err = askPassword(ctx, progress); err != nil {
			return fmt.Errorf("read the password: %w", err)
		}
		c.Login = true
	}
	if c.tls {
		if c.TLS, err = certs.Client(c.identity, c.trust, c.sni); err != nil {
			return err
		}
		if c.insecure {
			c.TLS.InsecureSkipVerify, c.TLS.VerifyConnection = true, nil
		}
	}
	if c.Format == cli.Auto {
		c.Format = cli.Raw
		if _, faked := os.LookupEnv("FAKETTY"); faked || term.IsTerminal(int(os.Stdout.Fd())) {
			c.Format = cli.Typed
		}
	}
	if c.scan {
		return cli.Scan(ctx, c.Options, c.pattern, out, progress)
	}
	if c.script != "" {
		if command, err = evalOf(c.script, command); err != nil {
			return err
		}
	}
	if len(command) == 0 {
		return cli.Lines(ctx, c.Options, cliLines(), out, progress)
	}
	if command, err = c.arguments(command); err != nil {
		return err
	}
	return cli.Run(ctx, c.Options, command, out, progress)
}

// evalOf builds the EVAL command for --eval. A comma in words separates keys from arguments.
func evalOf(file string, words []string) ([]string, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	keys, args := words, []string(nil)
	if at := slices.Index(words, ","); at >= 0 {
		keys, args = words[:at], words[at+1:]
	}
	return slices.Concat([]string{"EVAL", string(text), strconv.Itoa(len(keys))}, keys, args), nil
}

// arguments applies --quoted-input, -x and -X to a command's arguments.
func (c *cliCall) arguments(words []string) ([]string, error) {
	words = slices.Clone(words)
	if c.quoted {
		for i, word := range words {
			unquoted, err := config.Split(word)
			if err != nil || len(unquoted) != 1 {
				return nil, errors.New("Invalid quoted string")
			}
			words[i] = unquoted[0]
		}
	}
	if !c.lastFromInput && c.tag == "" {
		return words, nil
	}
	text, err := io.ReadAll(os.Stdin)
	if err != nil {
		return nil, err
	}
	if c.lastFromInput {
		return append(words, string(text)), nil
	}
	at := slices.Index(words, c.tag)
	if at < 0 {
		return nil, errors.New("Using -X option but stdin tag not match.")
	}
	words[at] = string(text)
	return words, nil
}

// cliLines returns a function that reads commands from standard input, with a prompt and line
// editing if that is a terminal.
func cliLines() func(prompt string) (string, error) {
	fd := int(os.Stdin.Fd())
	if !term.IsTerminal(fd) {
		return cli.Reader(os.Stdin)
	}
	t := term.NewTerminal(struct {
		io.Reader
		io.Writer
	}{os.Stdin, os.Stdout}, "")
	return func(prompt string) (string, error) {
		state, err := term.MakeRaw(fd) // Only while reading, so that Ctrl-C can interrupt commands.
		if err != nil {
			return "", err
		}
		defer func() { _ = term.Restore(fd, state) }() // The terminal may have been closed.
		t.SetPrompt(prompt)
		return t.ReadLine()
	}
}
