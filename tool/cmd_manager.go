package tool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/journal"
	"github.com/quorate/quorate/internal/version"
	"github.com/quorate/quorate/manager"
	"github.com/quorate/quorate/manager/state"
)

// This file starts the manager, the daemon that runs database servers on one machine. The managers
// of several machines form a cluster, which places, monitors and repairs the databases.

// runManager defines the options of "quorate manager", and returns the action that runs a manager.
func runManager(f *call) action {
	dir := managerDirFlag(f)
	address := f.String("address", "", "Listen only on this `address`, if the machine has several")
	offset := f.Int("port-offset", 0, "Add `NUMBER` to all ports, so that several managers can share an address. Use the same value at every start. With 100, other machines join HOST:9543, and a database with port 12000 listens on 12100 here")
	memory := f.String("memory", "0", "Treat this machine as having `SIZE` of memory, such as 4gb. Databases can reserve 90% of it. The default, 0, means the actual amount")
	dns := f.String("dns", "", "Run a DNS server at `HOST:PORT`, such as :53, that resolves names like redis-12000.cluster.local to the machines that are up. It listens on each local address where the port is free, so it can run beside systemd-resolved")
	peer := f.String("peer", "", "Contact the cluster at this `address` of another machine. Needed only if all addresses have changed and no host name resolves to another machine")
	return func(ctx context.Context, _ []string, _, progress io.Writer) error {
		if *offset < 0 || *offset > state.MaxPortOffset {
			return misused(f, "invalid --port-offset %d: expected 0 to %d", *offset, state.MaxPortOffset)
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
}

// fractionalSize matches a size such as 0.5gb, which Redis's own syntax lacks.
var fractionalSize = regexp.MustCompile(`^(\d{1,6}\.\d{1,9})((?i:[kmg]b?))$`)

// parseMemory parses a size in bytes. Unlike Redis, it rejects "" and a bare unit such as "gb":
// they usually come from an unset shell variable, and 0 would mean no limit.
func parseMemory(text string) (int64, error) {
	if parts := fractionalSize.FindStringSubmatch(text); parts != nil {
		factor, _ := strconv.ParseFloat(parts[1], 64) // the pattern matches only numbers
		if unit, err := config.ParseMemory("1" + parts[2]); err == nil {
			return int64(math.Ceil(factor * float64(unit))), nil
		}
	}
	bytes, err := config.ParseMemory(text)
	if err != nil || text == "" || text[0] < '0' || text[0] > '9' {
		return 0, errors.New("expected a size, such as 1gb")
	}
	return bytes, nil
}

func loggerOf(name string, to io.Writer) hclog.Logger {
	return hclog.New(&hclog.LoggerOptions{Name: name, Output: journal.Writer(to), TimeFormat: "2006-01-02T15:04:05.000Z07:00"})
}

func managerDirFlag(f *call) *string {
	return f.String("dir", managerDir(), "The local manager's `directory`, which holds its state and databases. The default is QUORATE_MANAGER_DIR, or /var/lib/quorate-manager for root and ~/.local/share/quorate-manager for other users")
}

// managerDir returns the default for the manager's --dir.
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
