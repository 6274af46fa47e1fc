package lock

import (
	"context"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// forwarded lists the signals that are passed on to the program.
var forwarded = []os.Signal{
	syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM,
	syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH,
}

// A process is the real program. It leads its own process group.
type process struct {
	cmd    *exec.Cmd
	dog    *watchdog
	pid    int
	status chan int
	done   chan struct{}
}

func newProcess(path string, args []string, dog *watchdog) *process {
	cmd := &exec.Cmd{Path: path, Args: args, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
	return &process{cmd: cmd, dog: dog, status: make(chan int, 1), done: make(chan struct{})}
}

func (p *process) start(ctx context.Context, deadline time.Time, env ...string) error {
	signals := make(chan os.Signal, len(forwarded))
	for _, sig := range forwarded {
		if !signal.Ignored(sig) { // Under nohup, the program must ignore SIGHUP too.
			signal.Notify(signals, sig)
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	// Linux sends the parent-death signal when the thread exits that has started the child.
	runtime.LockOSThread()
	p.cmd.Env = append(os.Environ(), env...)
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	tieToParent(p.cmd.SysProcAttr)
	if err := p.cmd.Start(); err != nil {
		return startError(err)
	}
	p.pid = p.cmd.Process.Pid
	p.extend(deadline)
	// Job control must not suspend the renewals. The program would inherit an earlier call.
	signal.Ignore(syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	// Both end with the process group, for which terminate waits.
	go p.forward(signals)
	go p.reap()
	return nil
}

func (p *process) extend(deadline time.Time) { p.dog.arm(p.pid, deadline) }
func (p *process) exited() <-chan int        { return p.status }
func (p *process) gone() <-chan struct{}     { return p.done }

func (p *process) signal(sig syscall.Signal) {
	select {
	case <-p.done: // The ID may have been reused.
	default:
		_ = syscall.Kill(-p.pid, sig) // terminate notices survivors.
	}
}

func (p *process) forward(signals <-chan os.Signal) {
	for {
		select {
		case sig := <-signals:
			p.signal(sig.(syscall.Signal))
		case <-p.done:
			return
		}
	}
}

// reap waits for the main process, and then for the rest of its group.
func (p *process) reap() {
	p.status <- p.wait()
	for syscall.Kill(-p.pid, 0) != syscall.ESRCH {
		if pid, _ := syscall.Wait4(-p.pid, nil, syscall.WNOHANG, nil); pid <= 0 {
			time.Sleep(5 * time.Millisecond)
		}
	}
	p.dog.close()
	passTerminal(p.pid, syscall.Getpgrp())
	close(p.done)
}

// wait returns the exit status of the main process. Unlike exec.Cmd.Wait, it notices when the
// process is suspended, and reaps adopted orphans.
func (p *process) wait() int {
	for {
		var status syscall.WaitStatus
		switch pid, err := syscall.Wait4(-1, &status, syscall.WUNTRACED, nil); {
		case err != nil && err != syscall.EINTR:
			return 1
		case pid == p.dog.pid && (status.Exited() || status.Signaled()):
			p.dog.close() // Later, its ID could belong to another process.
		case pid != p.pid:
		case status.Exited():
			return status.ExitStatus()
		case status.Signaled():
			return statusSignaled + int(status.Signal())
		case status.Stopped():
			p.resume(status.StopSignal())
		}
	}
}

// resume continues a program that job control has suspended. The program gets the terminal only
// when it tries to use it, so that a pager in the same pipeline normally keeps working.
func (p *process) resume(cause syscall.Signal) {
	if cause == syscall.SIGSTOP {
		return
	}
	if cause != syscall.SIGTSTP && !passTerminal(syscall.Getpgrp(), p.pid) {
		time.Sleep(100 * time.Millisecond) // This job is in the background, so it will stop again.
	}
	p.signal(syscall.SIGCONT)
}

// passTerminal moves the process group to into the foreground, provided that from is there now.
func passTerminal(from, to int) bool {
	tty, err := unix.Open("/dev/tty", unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(tty)
	group, err := foregroundGroup(tty)
	return err == nil && group == from && unix.IoctlSetPointerInt(tty, unix.TIOCSPGRP, to) == nil
}
