package lock

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// This file controls the program that "quorate lock" runs under a lease, with two helper processes.
// The watchdog starts the program, and kills it and its descendants (the tree) at a deadline that
// each renewal extends. That works even if this process is suspended. The witness is an idle
// process in the same process group. If a signal kills it, the whole group has received that
// signal, so forwarding it within the group would deliver it twice.

// A process is the real program, which runs as a child of the watchdog.
type process struct {
	launch   launch
	watchdog *exec.Cmd
	socket   *os.File // The connection to the watchdog.
	tree     tree
	pid      int // Zero until the program has started.
	result   chan error
	done     chan struct{}
	stops    chan os.Signal // Holds any request to end the program.

	// The goroutine in forwarding owns the last two fields until closed is closed.
	forwarding  sync.WaitGroup
	closed      chan struct{}
	received    map[syscall.Signal]bool
	interrupted bool // The whole process group has received SIGINT.
}

// newProcess starts the watchdog. It runs before the wait for the lease, because this program's
// executable may be replaced during that wait.
func newProcess(path string, args []string) (*process, error) {
	self, err := os.Executable()
	if err = errors.Join(err, adoptOrphans()); err != nil {
		return nil, err
	}
	// The watchdog's end keeps its number. ExtraFiles would replace the caller's descriptor 3.
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return nil, err
	}
	p := &process{
		launch: launch{path: path, args: args}, socket: openSocket(ends[0]),
		watchdog: command(self, []string{"quorate", WatchdogCommand, strconv.Itoa(ends[1])}),
		result:   make(chan error, 1), done: make(chan struct{}),
		closed: make(chan struct{}), received: map[syscall.Signal]bool{},
	}
	err = p.watchdog.Start()
	syscall.Close(ends[1])
	if err == nil {
		_, err = p.socket.Read(make([]byte, 1))
	}
	if err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

func (p *process) start(ctx context.Context, deadline time.Time, env ...string) error {
	signals, w := catch(forwarded...), startWitness()
	p.stops = catch(syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM)
	p.tree = newTree(p.watchdog.Process.Pid)
	p.launch.env, p.launch.deadline = env, onSystemClock(deadline)
	if err := p.sendLaunch(ctx); err != nil {
		w()
		return err
	}
	p.forwarding.Go(func() { p.forward(signals, w) })
	go p.await() // Ends with the tree, for which terminate waits.
	return nil
}

// sendLaunch makes the watchdog start the program, unless ctx has ended.
func (p *process) sendLaunch(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	var errno syscall.Errno
	if err := p.launch.write(p.socket); err != nil {
		return fmt.Errorf("the watchdog process has died: %w", err)
	}
	// If the watchdog dies now, the program may have started, so await must clean up.
	if _, err := fmt.Fscanln(p.socket, &p.pid, &errno); err == nil && errno != 0 {
		return startError(fmt.Errorf("cannot start %s: %w", p.launch.path, errno))
	}
	return nil
}

// extend never blocks, and ignores errors: if the watchdog is dead or suspended, this process still
// enforces the deadline.
func (p *process) extend(deadline time.Time) { p.send(onSystemClock(deadline)) }

func (p *process) send(deadline time.Duration) {
	line := fmt.Appendln(nil, int64(deadline))
	if raw, err := p.socket.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _, _ = syscall.Write(int(fd), line) })
	}
}

func (p *process) exited() <-chan error  { return p.result }
func (p *process) gone() <-chan struct{} { return p.done }
func (p *process) kill() bool            { return p.tree.kill(p.done) }
func (p *process) askToExit()            { p.tree.signal(syscall.SIGTERM, syscall.SIGCONT) }

// spareDaemons dismisses the watchdog once only daemons are left. One empty scan is not enough,
// because it can miss a process that forks and exits meanwhile.
func (p *process) spareDaemons() {
	if len(p.stops) > 0 {
		return
	}
	p.tree.spares.Store(true)
	// Ends with the tree or with the process.
	go func() {
		for empty := 0; empty < 2; {
			select {
			case <-p.done:
				return
			case <-time.After(scanInterval):
			}
			if empty++; len(p.tree.members()) > 0 {
				empty = 0
			}
		}
		p.send(dismissal)
	}()
}

func (p *process) remaining() (names []string) {
	for _, m := range p.tree.members() {
		names = append(names, fmt.Sprintf("%s (%d)", m.name, m.pid))
	}
	return names
}

// await reports the end of the main process, and then that of the whole tree.
func (p *process) await() {
	var status programStatus
	switch _, err := fmt.Fscanln(p.socket, &status); {
	case err != nil:
		p.result <- failure{errors.New("the watchdog process has ended, so the program was killed"), statusLost}
	case status != 0:
		p.result <- status
	default:
		p.result <- nil
	}
	if p.watchdog.Wait() != nil { // This process has adopted what is left.
		orphans := p.tree
		orphans.root = os.Getpid()
		go orphans.kill(p.done) // Ends with the tree, or after killTimeout.
		orphans.reap(func(int, syscall.WaitStatus) {})
	}
	close(p.done)
}

// forward passes signals on until close is called.
func (p *process) forward(signals <-chan os.Signal, w witness) {
	note := func(shared syscall.Signal) syscall.Signal {
		p.received[shared] = true
		p.interrupted = p.interrupted || shared == syscall.SIGINT
		return shared
	}
	for {
		select {
		case first := <-signals:
			batch, previous := settle(first, signals), w
			w = startWitness()
			shared := note(previous())
			for _, sig := range batch {
				p.received[sig] = true
				p.deliver(sig, sig == shared)
			}
		case <-p.closed:
			note(w())
			return
		}
	}
}

// deliver sends sig to the members that are in the main process's group, or to all of them once it
// has exited. If the signal is shared, the caller's group has received it already.
func (p *process) deliver(sig syscall.Signal, shared bool) {
	group, err := syscall.Getpgid(p.pid)
	for _, m := range p.tree.members() {
		if (err != nil || m.group == group) && (!shared || m.group != p.tree.group) {
			_ = syscall.Kill(m.pid, sig) // It may have exited.
		}
	}
}

// close ends the watchdog and the forwarding of signals.
func (p *process) close() {
	p.socket.Close()
	close(p.closed)
	p.forwarding.Wait()
}

// fatalSignal returns the signal of which this process should die after close, or 0. As under
// flock, Ctrl-C stops the calling script even if the program has handled it.
func (p *process) fatalSignal(result error) syscall.Signal {
	if p.interrupted {
		return syscall.SIGINT
	}
	for sig := range p.received {
		if sig > 0 && result == signalStatus(sig) {
			return sig
		}
	}
	return 0
}
