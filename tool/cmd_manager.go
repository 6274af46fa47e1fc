package tool

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/journal"
	"github.com/quorate/quorate/internal/version"
	"github.com/quorate/quorate/manager"
	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/relay"
	"github.com/quorate/quorate/manager/restoretest"
	"github.com/quorate/quorate/manager/state"
)

// managing is the command "manager": with a word behind it a client of managers (cmd_manager_ask.go), else the manager itself.
func managing() Command {
	asks := family("manager", "Runs the manager of this machine, which is one of a cluster with many databases. With a word it asks the managers.", managerWords)
	ask := asks.Run
	asks.Usage = "[--dir DIR] [--address ADDRESS] [--port-offset 100] [--memory 4gb] [--dns HOST:PORT] [--peer ADDRESS] | " + asks.Usage
	asks.Run = func(ctx context.Context, args []string, out, progress io.Writer) error {
		if len(args) == 2 && args[0] == "relay" { // which a manager starts
			return relay.Run(ctx, args[1], loggerOf("relay", progress))
		}
		if len(args) == 2 && args[0] == jobs.Word { // likewise
			return jobs.Supervise(ctx, args[1])
		}
		if len(args) == 2 && args[0] == restoretest.Word { // likewise
			return restoretest.Main(ctx, args[1], out, progress)
		}
		if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
			return ask(ctx, args, out, progress)
		}
		err := runManager(ctx, args, progress)
		var own, words help
		if errors.As(err, &own) && errors.As(ask(ctx, []string{"help"}, out, progress), &words) {
			own.text = "The manager itself takes\n" + own.text + "\nIts clients are\n" + words.text
			return own
		}
		return err
	}
	return asks
}

func runManager(ctx context.Context, args []string, progress io.Writer) error {
	f := flag.NewFlagSet("manager", flag.ContinueOnError)
	dir := managerDirFlag(f)
	address := f.String("address", "", "`address` of this machine, if it has several; nobody can connect to the others then")
	offset := f.Int("port-offset", 0, "`number` that is added to all ports of this machine, if another manager has the same address; the same whenever it starts. With 100 others join it by HOST:9543, and the database at port 12000 is at 12100 there")
	memory := f.String("memory", "0", "`bytes` that databases here may be promised, such as 4gb; 0: what the machine has")
	dns := f.String("dns", "", "`host:port`, such as :53, at which names like redis-12000.cluster.local are answered with the machines that are up, at each address of this machine where it is free: also beside systemd-resolved")
	peer := f.String("peer", "", "`address` of another machine of the cluster, if all have got new ones and no host's name leads to another one")
	if err := parse(f, args); err != nil {
		return err
	}
	if *offset < 0 || *offset > state.MaxPortOffset {
		return misused(f, "--port-offset: %d isn't from 0 to %d", *offset, state.MaxPortOffset)
	}
	var peers []string
	if *peer != "" {
		peers = strings.Split(*peer, ",")
	}
	bytes, err := parseMemory(*memory)
	if err != nil {
		return misused(f, "--memory: %w", err)
	}
	program, err := os.Executable()
	if err != nil {
		return err
	}
	err = manager.Run(ctx, manager.Options{Dir: *dir, Address: *address, PortOffset: *offset, DNS: *dns, Peers: peers, Memory: bytes, Program: program, Version: version.Number,
		Log: loggerOf("manager", progress)})
	if err != nil {
		return fmt.Errorf("quorate manager: %w", err)
	}
	return nil
}

// parseMemory reads a number of bytes. Redis takes "" and "gb" for 0, which is no limit here: they come from a variable that isn't set.
func parseMemory(text string) (int64, error) {
	bytes, err := config.ParseMemory(text)
	if err != nil || text == "" || text[0] < '0' || text[0] > '9' {
		return 0, errors.New("it isn't a number of bytes, such as 1gb")
	}
	return bytes, nil
}

func loggerOf(name string, to io.Writer) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Name: name, Output: journal.Writer(to), TimeFormat: "2006-01-02T15:04:05.000Z07:00"})
}

func managerDirFlag(f *flag.FlagSet) *string {
	return f.String("dir", managerDir(), "`directory` of this machine's databases and of what its manager knows; also QUORATE_MANAGER_DIR in the environment")
}

// managerDir is where a manager works if nobody says it: as a service in /var/lib, else in the user's own directory.
func managerDir() string {
	home, err := os.UserHomeDir()
	if os.Geteuid() == 0 {
		home = "/var/lib/quorate-manager"
	} else if err != nil {
		home = "quorate-manager"
	} else {
		home = filepath.Join(home, ".local", "share", "quorate-manager")
	}
	return cmp.Or(os.Getenv("QUORATE_MANAGER_DIR"), home)
}
