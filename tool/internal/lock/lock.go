package lock

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/tool/backup"
)

// This file is the main sequence of "quorate lock", which runs a program on one machine at a time.
// The lock is a lease: a key on the server that has one holder, and expires unless it is renewed.
// It is released only after the program has stopped, so that the next holder cannot overlap with
// it.

// Options describes a lease and the program to run under it.
type Options struct {
	Access    backup.Access
	Fallbacks []string // Other nodes of the same server or cluster.
	DB        int
	Key       string
	TTL       time.Duration
	Grace     time.Duration // How long processes get to exit before the next signal.
	Wait      time.Duration // The longest wait for the lease. Zero means no limit.
	NoWait    bool
	Program   []string // The program and its arguments.
}

// Run acquires the lease, runs the program and releases the lease. ctx only ends the wait for the
// lease: after that, signals go to the program, which decides when to exit. Run takes over the
// signals, standard streams and children of this process, so call it only once. If a signal ends
// the run, this process dies of it.
func Run(ctx context.Context, o Options, warnings io.Writer) error {
	path, err := findProgram(o.Program[0])
	if err != nil && !errors.Is(err, exec.ErrDot) {
		return startError(err)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	interrupts, wake := catch(ending...), catch(ending...)
	// Ends with ctx.
	go func() {
		select {
		case <-wake:
			cancel()
		case <-ctx.Done():
		}
	}()
	p, err := newProcess(path, o.Program)
	if err != nil {
		err = fmt.Errorf("cannot start the watchdog process: %w", err)
	} else {
		err = connectAndRun(ctx, o, p, warnings)
		p.close()
	}
	signal.Stop(interrupts) // Waits for a delivery that is in progress.
	if p == nil || p.pid == 0 {
		if len(interrupts) > 0 {
			return dieOf((<-interrupts).(syscall.Signal))
		}
	} else if sig := p.fatalSignal(err); sig != 0 {
		if errors.As(err, new(failure)) {
			fmt.Fprintln(warnings, "quorate lock:", err)
		}
		return dieOf(sig)
	}
	return err
}

// connectAndRun is run with the real server.
func connectAndRun(ctx context.Context, o Options, p program, warnings io.Writer) error {
	servers, err := connect(ctx, o)
	if err != nil {
		return err
	}
	defer servers.Close()
	return run(ctx, newLease(servers, o), p, warnings)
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
	lost := errors.As(result, new(failure))
	var left []string
	if !lost {
		left = p.remaining()
	}
	gone := terminate(p, min(l.Grace, time.Until(deadline)))
	if len(left) > 0 {
		// After the release, because writing to a closed pipe ends this process.
		defer fmt.Fprintf(warnings, "quorate lock: terminated %s, still running %v after the program exited: "+
			"make the program wait for its children, or raise --grace\n", strings.Join(left, ", "), l.Grace)
	}
	if !gone {
		fmt.Fprintf(warnings, "quorate lock: some processes survived SIGKILL, so the lease %q is left to expire\n", l.Key)
		return result
	}
	switch ended, err := l.release(detached); {
	case lost:
	case ended:
		return failure{fmt.Errorf("the lease %q ended before its release, so another holder may have run at the same time", l.Key), statusLost}
	case err != nil:
		fmt.Fprintf(warnings, "quorate lock: cannot release the lease %q, so it is left to expire: %v\n", l.Key, err)
	}
	return result
}

// findProgram is exec.LookPath with the default of execvp for an unset PATH.
func findProgram(name string) (string, error) {
	if _, set := os.LookupEnv("PATH"); !set && !strings.Contains(name, "/") {
		for _, dir := range []string{"/bin/", "/usr/bin/"} {
			if path, err := exec.LookPath(dir + name); err == nil {
				return path, nil
			}
		}
	}
	return exec.LookPath(name)
}
