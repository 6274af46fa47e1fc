package harness

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"
)

// Process is one server process that can be stopped, killed and started again
// with the same arguments. Safe for concurrent use.
type Process struct {
	name string // for messages and the log file
	path string
	args []string
	env  []string // beside the harness's own

	// on turns a command line into one that runs on another machine; nil: this one.
	on func(program string, args []string) (string, []string)

	extra []string // see SetEnv
	more  []string // see SetArgs
	dir   string

	mu      sync.Mutex
	cmd     Instance      // nil until the first start
	done    chan struct{} // closed when cmd has exited
	waitErr error         // how cmd exited; valid once done is closed
	code    int           // the exit code; valid once done is closed
	ordered bool          // the exit was asked for, by Kill or Stop
}

// NewProcess describes a process without starting it. dir is created if
// missing; it becomes the working directory.
func NewProcess(name, dir, path string, args ...string) *Process {
	return &Process{name: name, path: path, args: args, dir: dir}
}

// Name returns the name given to NewProcess.
func (p *Process) Name() string { return p.name }

// LogPath is the file that collects standard output and error of all starts.
func (p *Process) LogPath() string { return filepath.Join(filepath.Dir(p.dir), p.name+".log") }

// SetEnv adds to the environment of the starts that follow, in place of what an
// earlier call has added.
func (p *Process) SetEnv(env ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.extra = env
}

// SetArgs adds to the command line of the starts that follow, in place of what an
// earlier call has added.
func (p *Process) SetArgs(args ...string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.more = args
}

// SetBinary has the starts that follow run another program.
func (p *Process) SetBinary(path string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.path = path
}

// Exited returns a channel that closes when the process of the last start has
// ended. An exit that the test wants is no crash.
func (p *Process) Exited() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ordered = true
	return p.done
}

// Start starts the process; it is an error if it is still running.
func (p *Process) Start() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.runningLocked() {
		return fmt.Errorf("start %s: already running", p.name)
	}
	if err := os.MkdirAll(p.dir, 0o755); err != nil {
		return fmt.Errorf("start %s: %w", p.name, err)
	}
	path, args := p.path, append(slices.Clone(p.args), p.more...)
	if p.on != nil {
		path, args = p.on(path, args)
	}
	cmd, err := launch(Launch{Path: path, Args: args, Env: slices.Concat(p.env, p.extra), Dir: p.dir, Log: p.LogPath()})
	if err != nil {
		return fmt.Errorf("start %s: %w", p.name, err)
	}
	done := make(chan struct{})
	p.cmd, p.done, p.ordered = cmd, done, false
	// Owned by the Process. Ends when the child does, which Kill and Stop see to.
	go func() {
		code, err := cmd.Wait()
		p.mu.Lock()
		p.code, p.waitErr = code, err
		p.mu.Unlock()
		close(done)
	}()
	return nil
}

func (p *Process) runningLocked() bool {
	if p.cmd == nil {
		return false
	}
	select {
	case <-p.done:
		return false
	default:
		return true
	}
}

// Running reports whether the process has been started and has not exited.
func (p *Process) Running() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.runningLocked()
}

// Pid returns the process id, or 0 while the process is not running.
func (p *Process) Pid() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.runningLocked() {
		return 0
	}
	return p.cmd.Pid()
}

// Signal sends sig to a running process.
func (p *Process) Signal(sig os.Signal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.runningLocked() {
		return fmt.Errorf("signal %s: not running", p.name)
	}
	return p.cmd.Signal(sig)
}

// Kill ends the process with SIGKILL and waits until it is gone. A process
// that is not running is left as it is. A panic in the log is an error.
func (p *Process) Kill() error { return errors.Join(p.kill(), p.Panicked()) }

func (p *Process) kill() error {
	p.mu.Lock()
	if !p.runningLocked() {
		p.mu.Unlock()
		return nil
	}
	done := p.done
	p.ordered = true
	err := p.cmd.Signal(syscall.SIGKILL)
	p.mu.Unlock()
	if err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("kill %s: %w", p.name, err)
	}
	<-done
	return nil
}

// Stop sends SIGTERM and waits. A process that has not left after grace is
// killed, and that is an error. So is a panic in the log.
func (p *Process) Stop(grace time.Duration) error { return errors.Join(p.stop(grace), p.Panicked()) }

func (p *Process) stop(grace time.Duration) error {
	p.mu.Lock()
	if !p.runningLocked() {
		p.mu.Unlock()
		return nil
	}
	done := p.done
	p.ordered = true
	err := p.cmd.Signal(syscall.SIGTERM)
	p.mu.Unlock()
	if err != nil && !errors.Is(err, os.ErrProcessDone) {
		return fmt.Errorf("stop %s: %w", p.name, err)
	}
	select {
	case <-done:
		return nil
	case <-time.After(grace):
		return errors.Join(fmt.Errorf("stop %s: still running %v after SIGTERM\n%s", p.name, grace, p.stacks(done)), p.kill())
	}
}

// Stacks ends a running process, and returns the stacks of its goroutines.
func (p *Process) Stacks() string { return p.stacks(p.Exited()) }

// stacks ends a process that hangs, and returns the stacks of its goroutines, which a Go program
// prints on SIGQUIT.
func (p *Process) stacks(done <-chan struct{}) string {
	p.mu.Lock()
	err := p.cmd.Signal(syscall.SIGQUIT)
	p.mu.Unlock()
	if err != nil {
		return ""
	}
	select {
	case <-done:
	case <-time.After(5 * time.Second):
	}
	log, _ := os.ReadFile(p.LogPath()) // the stacks only add to an error
	_, stacks, _ := strings.Cut(string(log), "SIGQUIT")
	return stacks
}

// Crashed returns an error if the process has exited although neither Kill nor
// Stop asked it to.
func (p *Process) Crashed() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil || p.runningLocked() || p.ordered {
		return nil
	}
	if p.waitErr == nil {
		return fmt.Errorf("%s %w with status 0", p.name, errExited)
	}
	return fmt.Errorf("%s %w: %w", p.name, errExited, p.waitErr)
}

// ExitCode returns the status of the last exit: -1 if a signal ended the
// process, or if it has not exited.
func (p *Process) ExitCode() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil || p.runningLocked() {
		return -1
	}
	return p.code
}

// Dir returns the process's directory.
func (p *Process) Dir() string { return p.dir }

// Wipe removes everything in the directory of a process that is not running.
func (p *Process) Wipe() error {
	if p.Running() {
		return fmt.Errorf("wipe %s: still running", p.name)
	}
	return errors.Join(os.RemoveAll(p.dir), os.MkdirAll(p.dir, 0o755))
}

// Note adds a line to the log of a process that isn't running.
func (p *Process) Note(line string) error {
	f, err := os.OpenFile(p.LogPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(line)
	return errors.Join(err, f.Close())
}

// LogTail returns the last lines of the log.
func (p *Process) LogTail(lines int) string {
	text, err := os.ReadFile(p.LogPath())
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}
