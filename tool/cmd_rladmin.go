package tool

import (
	"context"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/quorate/quorate/manager/remote"
	"github.com/quorate/quorate/manager/rladmin"
)

// This file starts the replacement for rladmin, the administration tool of Redis Enterprise. It
// runs that tool's commands through the REST API of the manager, the daemon that hosts databases.

// runRLAdmin is what the program does under the name rladmin. That tool has no connection options,
// so the environment says which manager to use.
func runRLAdmin(ctx context.Context, args []string, out, _ io.Writer) error {
	if len(args) == 1 && (args[0] == "--help" || args[0] == "-h") {
		return pflag.ErrHelp
	}
	words := make([]string, len(args)) // Copy the arguments, because hide overwrites the originals.
	for i, word := range args {
		words[i] = strings.Clone(word)
	}
	if i := slices.Index(args, "password"); i >= 0 && i+1 < len(args) {
		hide(args[i+1 : i+2])
	}
	c, err := managerOfEnvironment()
	if err != nil {
		return err
	}
	s := &rladmin.Shell{Client: c, Out: out, In: os.Stdin}
	if len(words) == 0 {
		return s.Prompt(ctx)
	}
	return s.Run(ctx, words)
}

// managerOfEnvironment returns a client configured by the QUORATE_MANAGER_* variables.
func managerOfEnvironment() (*remote.Client, error) {
	return remote.Open(remote.Access{Dir: managerDir(), Server: os.Getenv("QUORATE_MANAGER_SERVER"), CAFile: os.Getenv("QUORATE_MANAGER_CACERT"),
		User: os.Getenv("QUORATE_MANAGER_USER"), Password: os.Getenv("QUORATE_MANAGER_PASSWORD")})
}
