package harness

import (
	"os"
	"os/exec"
)

// Launch describes one start of a Process.
type Launch struct {
	Path string
	Args []string
	Env  []string // In addition to the test's own environment.
	Dir  string   // The working directory, which exists.
	Log  string   // The file to which the output is appended.
}

// Instance is a program that has been started. It is safe for concurrent use.
type Instance interface {
	// Pid returns the process ID.
	Pid() int
	// Signal sends a signal. It returns os.ErrProcessDone if the program has ended.
	Signal(os.Signal) error
	// Wait waits until the program has ended. The code is -1 if a signal ended it, and the error is
	// nil only if the code is 0. Call it once.
	Wait() (code int, err error)
}

// SimulatedBinary is the path that Binary returns after Simulate.
const SimulatedBinary = "quorate (simulated)"

var (
	launch    = launchProcess
	simulates bool
)

// Simulate makes every Process of this test program start through the given function instead of the
// operating system. Package simulation calls it before a test begins.
func Simulate(start func(Launch) (Instance, error)) { launch, simulates = start, true }

// Simulated reports whether Simulate has been called.
func Simulated() bool { return simulates }

// osProcess is an Instance of the operating system.
type osProcess struct{ cmd *exec.Cmd }

func launchProcess(l Launch) (Instance, error) {
	log, err := os.OpenFile(l.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close() // The child has its own descriptor.
	cmd := exec.Command(l.Path, l.Args...)
	cmd.Env = append(os.Environ(), l.Env...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = l.Dir, log, log
	cmd.SysProcAttr = childAttributes()
	return osProcess{cmd}, cmd.Start()
}

// Pid implements Instance.
func (p osProcess) Pid() int { return p.cmd.Process.Pid }

// Signal implements Instance.
func (p osProcess) Signal(sig os.Signal) error { return p.cmd.Process.Signal(sig) }

// Wait implements Instance.
func (p osProcess) Wait() (int, error) {
	err := p.cmd.Wait()
	return p.cmd.ProcessState.ExitCode(), err
}
