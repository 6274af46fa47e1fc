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

// At startup, the server warns only about what an operator needs to know or change. It omits two of
// redis-server's warnings, because it never forks:
//
//   - vm.overcommit_memory=0 affects only the child of a background save. Only mode 2 matters here,
//     because it can refuse allocations while memory is free.
//   - Transparent huge pages make copy-on-write expensive after a fork. Without one, they only add
//     some resident memory where a huge page covers memory that was released.

// Prepare adjusts the open-file limit and the OOM score, warns about system settings, and checks
// access to the data files. Call it before opening them. own is as for FitMaxClients.
func Prepare(cfg *config.Config, own uint64, log hclog.Logger) error {
	if err := FitMaxClients(cfg, own, log); err != nil {
		return err
	}
	warnOfSystem("/", cfg.Current(), log)
	adjustOOMScore("/", cfg, log)
	return CheckDataFiles(cfg.Current().DataPath())
}

// warnOfSystem warns about kernel settings that restrict the server, and about a maxmemory that
// seems to lack its unit. It uses the texts of redis-server 7.0.15 where they apply, and skips
// settings that it cannot read. root is "/" except in tests.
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
