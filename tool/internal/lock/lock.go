package lock

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"time"

	"github.com/quorate/quorate/tool/backup"
)

// Options describes a lease and the program to run under it.
type Options struct {
	Access    backup.Access
	Fallbacks []string // Other nodes of the same server or cluster.
	DB        int
	Key       string
	TTL       time.Duration
	Grace     time.Duration // The time between SIGTERM and SIGKILL.
	Wait      time.Duration // The longest wait for the lease. Zero means no limit.
	NoWait    bool
	Program   []string // The program and its arguments.
}

// Run acquires the lease, runs the program and releases the lease. ctx only ends the wait for the
// lease: after that, signals go to the program, which decides when to exit. Run takes over the
// signals, standard streams and children of this process, so call it only once.
func Run(ctx context.Context, o Options, warnings io.Writer) error {
	path, err := exec.LookPath(o.Program[0])
	if err != nil {
		return startError(err)
	}
	dog, err := startWatchdog()
	if err != nil {
		return fmt.Errorf("start the watchdog process: %w", err)
	}
	defer dog.close()
	servers, err := connect(ctx, o)
	if err != nil {
		return err
	}
	defer servers.Close()
	return run(ctx, newLease(servers, o), newProcess(path, o.Program, dog), warnings)
}

// run is the part of Run that does not depend on the network or the operating system.
func run(ctx context.Context, l *lease, p program, warnings io.Writer) error {
	detached := context.WithoutCancel(ctx)
	deadline, err := l.acquire(ctx)
	if err == nil {
		err = p.start(ctx, deadline, "QUORATE_LEASE_KEY="+l.Key, "QUORATE_LEASE_TOKEN="+l.token)
	}
	if err != nil {
		l.abandon(detached)
		return err
	}
	deadline, result := supervise(detached, l, p, deadline)
	if !terminate(p, min(l.Grace, time.Until(deadline))) {
		fmt.Fprintf(warnings, "quorate lock: some processes survived SIGKILL, so the lease %q is left to expire\n", l.Key)
	} else if err := l.release(detached); err != nil && !errors.As(result, new(failure)) {
		fmt.Fprintf(warnings, "quorate lock: cannot release the lease %q, so it is left to expire: %v\n", l.Key, err)
	}
	return result
}
