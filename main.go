// Quorate is a strongly consistent store that speaks the Redis protocol. This
// file chooses what the program is: a server, a Sentinel or a tool.
package main

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/journal"
	"github.com/quorate/quorate/internal/process"
	"github.com/quorate/quorate/sentinel"
	"github.com/quorate/quorate/server"
	"github.com/quorate/quorate/tool"
)

func main() {
	if err := run(context.Background(), os.Args); err != nil {
		if !process.InLog(err) && !tool.Silent(err) {
			_, _ = journal.Write(journal.Writer(os.Stderr), hclog.Error, []byte(process.Brief(err)+"\n"))
		}
		os.Exit(process.ExitStatus(err))
	}
}

// run does what the arguments say, the first of which is the program's name. It returns when that is done, or ends in an
// orderly way with ctx or a signal.
func run(ctx context.Context, args []string) error {
	ctx, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	words := inWords(args)
	if t, ok := theTool(words); ok {
		return t.Run(ctx, words[2:], os.Stdout, os.Stderr)
	}
	if err := mistyped(words); err != nil {
		return err
	}
	options, watches := config.SentinelArgs(words)
	in, err := config.ParseArgs(options)
	switch {
	case err != nil:
		return err
	case in.Version:
		t, _ := tool.Find("version")
		return t.Run(ctx, nil, os.Stdout, os.Stderr)
	case in.Help:
		tool.Usage(os.Stdout)
		return nil
	case watches:
		return sentinel.Run(ctx, stop, in, os.Stdin)
	}
	return server.Run(ctx, stop, in, os.Stdin)
}

// inWords translates "quorate version" and "quorate help" to the options that say the same. Under the name redis-cli,
// valkey-cli, rladmin or crdb-cli the program is the tool that does its work. A container image starts "quorate redis-server ...", with Redis's or
// Valkey's name for what is wanted, and some add the script that begins their images.
func inWords(args []string) []string {
	switch {
	case len(args) == 0:
	case isProgram(args[0], "redis-cli", "valkey-cli"):
		return append([]string{args[0], "cli"}, args[1:]...)
	case isProgram(args[0], "rladmin", "crdb-cli"):
		return append([]string{args[0], filepath.Base(args[0])}, args[1:]...)
	case len(args) > 1 && isProgram(args[0], "docker-entrypoint.sh"):
		if names(args[1]) || isProgram(args[1], "quorate") {
			return inWords(args[1:])
		}
		return inWords(append([]string{"quorate"}, args[1:]...)) // which it puts in front of options and of a file
	case len(args) > 1 && names(args[1]):
		return inWords(args[1:])
	case len(args) == 2 && (args[1] == "help" || args[1] == "version"):
		return []string{args[0], "--" + args[1]}
	}
	return args
}

// isProgram reports whether a word is the name of one of some programs, or a path to it.
func isProgram(word string, programs ...string) bool {
	return slices.Contains(programs, filepath.Base(word))
}

// names reports whether the first argument names a program of Redis or Valkey, and not a configuration file.
func names(word string) bool {
	if dir := filepath.Dir(word); dir != "." && filepath.Base(dir) != "bin" {
		return false
	}
	return isProgram(word, "redis-server", "redis-sentinel", "redis-cli", "valkey-server", "valkey-sentinel", "valkey-cli", "docker-entrypoint.sh")
}

// yielding are the tools whose names were valid names of configuration files in earlier releases.
var yielding = []string{"changes", "completion", "demo", "help", "lock", "lock-watchdog", "version"}

// theTool returns the tool that the first argument names. Such a word is not taken for the path of
// a configuration file, unless it is in yielding, the file exists and no subcommand or
// program follows.
func theTool(args []string) (tool.Command, bool) {
	if len(args) < 2 || strings.HasPrefix(args[1], "-") {
		return tool.Command{}, false
	}
	runsProgram := args[1] == "lock" && slices.Contains(args, "--")
	if slices.Contains(yielding, args[1]) && !runsProgram && (len(args) == 2 || strings.HasPrefix(args[2], "-")) {
		if info, err := os.Stat(args[1]); err == nil && !info.IsDir() {
			return tool.Command{}, false
		}
	}
	return tool.Find(args[1])
}

// mistyped returns an error with a suggestion if the first argument is not an existing file, but
// resembles a command, --help or --version.
func mistyped(args []string) error {
	if len(args) < 2 {
		return nil
	}
	if _, err := os.Lstat(args[1]); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return tool.Mistyped(args[1])
}
