package process

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
)

// What a start says besides errors is what somebody has to know or to change, a line for each.
// Of redis-server's warnings these are left out:
//
//   - Overcommit that is off by vm.overcommit_memory 0: it is about the child of a save. Nothing
//     here forks. Only 2 matters, where memory is refused while there is some.
//   - Transparent huge pages: they make the copying of pages after a fork dear. Without one, resident
//     memory is somewhat larger where the kernel puts a huge page over memory that was given back.

// Prepare fits the process to the system and the system's limits to what is configured, and looks at
// what is there, before anything is opened. own is as for FitMaxClients.
func Prepare(cfg *config.Config, own uint64, log hclog.Logger) error {
	if err := FitMaxClients(cfg, own, log); err != nil {
		return err
	}
	warnOfSystem("/", cfg.Current(), log)
	adjustOOMScore("/", cfg, log)
	return CheckDataFiles(cfg.Current().DataPath())
}

// warnOfSystem warns of what the system doesn't allow the server, and of a maxmemory without its unit,
// in the words of redis-server 7.0.15 where these are true. root is where the system's files are, "/" but in tests; where
// there is no such file nothing is known, and nothing said.
func warnOfSystem(root string, s *config.Settings, log hclog.Logger) {
	if most, ok := systemNumber(root, "proc/sys/net/core/somaxconn"); ok && most > 0 && most < s.TCPBacklog {
		log.Warn(fmt.Sprintf("WARNING: The TCP backlog setting of %d cannot be enforced because /proc/sys/net/core/somaxconn is set to the lower value of %d.", s.TCPBacklog, most))
	}
	if mode, ok := systemNumber(root, "proc/sys/vm/overcommit_memory"); ok && mode == 2 {
		log.Warn("vm.overcommit_memory is 2: the system may refuse allocations even though memory is free, which crashes the server. " +
			"To fix this issue add 'vm.overcommit_memory = 0' to /etc/sysctl.conf and run the command 'sysctl vm.overcommit_memory=0'.")
	}
	if s.MaxMemory > 0 && s.MaxMemory < 1<<20 {
		log.Warn(fmt.Sprintf("You specified a maxmemory value that is less than 1MB (current value is %d bytes). Are you sure this is what you really want?", s.MaxMemory))
	}
}

func systemNumber(root, path string) (int64, bool) {
	text, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		return 0, false
	}
	n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
	return n, err == nil
}
