package config

import (
	"errors"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// This file validates and stores a Sentinel's options for one master, which is Redis Sentinel's
// term for a monitored server. The options come from sentinel.conf or from SENTINEL SET.

// ErrSentinelOption is returned for an unknown option of a master.
var ErrSentinelOption = errors.New("unknown option")

// ErrSentinelValue is returned for a value that is invalid for its option.
var ErrSentinelValue = errors.New("invalid value")

// Set changes one option of a master, by its name in the file and in SENTINEL SET. For
// rename-command, which takes two values, use Rename.
func (m *SentinelMaster) Set(option, value string) error {
	number := func(least int64) (int64, error) {
		n, err := strconv.ParseInt(value, 10, 64)
		switch {
		case err != nil || n > maxSentinelMilliseconds:
			return 0, ErrSentinelValue
		case n < least:
			return 0, errSentinelTime
		}
		return n, nil
	}
	var n int64
	var err error
	switch option {
	case "down-after-milliseconds":
		if n, err = number(1); err == nil {
			m.DownAfter = n
		}
	case "failover-timeout":
		if n, err = number(1); err == nil {
			m.FailoverTimeout = n
		}
	case "master-reboot-down-after-period", "primary-reboot-down-after-period": // the second is Valkey's
		if n, err = number(0); err == nil {
			m.RebootDownAfter = n
		}
	case "parallel-syncs":
		if n, err = number(1); err == nil {
			m.ParallelSyncs = int(min(n, 1<<30))
		}
	case "quorum":
		if n, err = number(1); err == nil {
			m.Quorum = int(min(n, 1<<30))
		}
	case "notification-script":
		if !mayRun(value) {
			return errors.New("Notification script seems non existing or non executable.")
		}
		m.NotificationScript = value
	case "client-reconfig-script":
		if !mayRun(value) {
			return errors.New("Client reconfiguration script seems non existing or non executable.")
		}
		m.ClientReconfigScript = value
	case "auth-pass":
		m.AuthPass = value
	case "auth-user":
		m.AuthUser = value
	default:
		return ErrSentinelOption
	}
	return err
}

// mayRun reports whether path is empty or names an executable file.
func mayRun(path string) bool {
	if path == "" {
		return true
	}
	info, err := os.Stat(path)
	return err == nil && !info.IsDir() && unix.Access(path, unix.X_OK) == nil
}

// maxSentinelRenames bounds a master's renamed commands. It exceeds the number of commands.
const maxSentinelRenames = 1000

// Rename records the name that a command has on the monitored server. Renaming a command to itself
// removes the entry.
func (m *SentinelMaster) Rename(command, name string) error {
	if command == "" || name == "" {
		return ErrSentinelValue
	}
	kept := m.Renamed[:0:0]
	for _, r := range m.Renamed {
		if !strings.EqualFold(r[0], command) {
			kept = append(kept, r)
		}
	}
	if !strings.EqualFold(command, name) {
		if len(kept) == maxSentinelRenames {
			return errRenames
		}
		kept = append(kept, [2]string{command, name})
	}
	m.Renamed = kept
	return nil
}
