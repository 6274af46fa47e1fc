package process

import (
	"fmt"
	"strconv"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/descriptors"
)

// reservedFiles is how many descriptors are not for clients: segments of the log, snapshots,
// RDB and append-only files, listeners, and what a few replicas and links to other nodes take. Where there are few,
// half of them must do.
const reservedFiles = 128

// usualFiles is how many of them are for replicas and links.
const usualFiles = 16

// fewestFiles is the limit at which redis-server doesn't start either.
const fewestFiles = 32

// clientsWithin returns how many clients there can be with so many descriptors, of which the node needs more than usual.
func clientsWithin(limit, more uint64) int64 {
	limit -= min(limit, more)
	return int64(limit - min(reservedFiles, limit/2))
}

// FitMaxClients makes sure that the process may open a file for each client: it raises the
// limit, or else lowers maxclients, in the words of redis-server 7.0.15. own is how many descriptors the node needs for its replicas and links.
func FitMaxClients(cfg *config.Config, own uint64, log hclog.Logger) error {
	more := own - min(own, usualFiles)
	descriptors.OnShortage(func(err error) { log.Warn("waiting for a file descriptor", "reason", err) })
	cfg.OnApply(func(_, next *config.Settings) error {
		limit, _ := raiseFileLimit(uint64(next.MaxClients) + reservedFiles + more)
		if room := clientsWithin(limit, more); room < next.MaxClients {
			return fmt.Errorf("The operating system is not able to handle the specified number of clients, try with %d", room)
		}
		return nil
	}, "maxclients")
	want := cfg.Current().MaxClients
	need := uint64(want) + reservedFiles + more
	limit, err := raiseFileLimit(need)
	room := clientsWithin(limit, more)
	if room >= want {
		return nil
	}
	if more > 0 && limit <= fewestFiles+own {
		return fmt.Errorf("the 'ulimit -n' of %d is not enough for the server to start: its shards and its links to other nodes take %d descriptors. "+
			"Increase the limit of open files to %d", limit, own, need)
	}
	if limit <= fewestFiles {
		return fmt.Errorf("Your current 'ulimit -n' of %d is not enough for the server to start. "+
			"Please increase your open file limit to at least %d. Exiting.", limit, need)
	}
	log.Warn(fmt.Sprintf("You requested maxclients of %d requiring at least %d max file descriptors.", want, need))
	log.Warn(fmt.Sprintf("Server can't set maximum open files to %d because of OS error: %v.", need, err))
	log.Warn(fmt.Sprintf("Current maximum open files is %d. maxclients has been reduced to %d to compensate for low ulimit. "+
		"If you need higher maxclients increase 'ulimit -n'.", limit, room))
	return cfg.Fit("maxclients", strconv.FormatInt(room, 10))
}

// raiseFileLimit lets the process open so many files if it may, and returns how many it can
// open then. The error says why these are fewer.
func raiseFileLimit(want uint64) (uint64, error) {
	var now syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &now); err != nil {
		return want, nil // nothing is known about a limit
	}
	if now.Cur >= want {
		return now.Cur, nil
	}
	// Only root may go beyond the hard limit.
	next := syscall.Rlimit{Cur: want, Max: max(want, now.Max)}
	err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &next)
	if err == nil {
		return want, nil
	}
	if now.Cur < now.Max && now.Max < want {
		if syscall.Setrlimit(syscall.RLIMIT_NOFILE, &syscall.Rlimit{Cur: now.Max, Max: now.Max}) == nil {
			now.Cur = now.Max
		}
	}
	return now.Cur, err
}
