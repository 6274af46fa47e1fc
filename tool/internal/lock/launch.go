package lock

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"syscall"
	"time"
)

// This file starts the program that "quorate lock" runs under a lease. The program's parent is the
// watchdog, a helper process that kills it at the deadline, before the lease can expire, even if
// "quorate lock" itself is suspended. The watchdog receives the request over a socket.

// A launch asks the watchdog to start the program. It is not passed on the command line, where
// "pkill -f PROGRAM" would match it.
type launch struct {
	path      string
	args, env []string      // env is added to the environment.
	deadline  time.Duration // On the system's clock.
}

// launchFormat is the line for a launch. Its lists are separated by zero bytes.
const launchFormat = "%q %q %q %d\n"

func (l *launch) write(w io.Writer) error {
	args, env := strings.Join(l.args, "\x00"), strings.Join(l.env, "\x00")
	_, err := fmt.Fprintf(w, launchFormat, l.path, args, env, l.deadline)
	return err
}

func (l *launch) read(r io.Reader) error {
	var args, env string
	_, err := fmt.Fscanf(r, launchFormat, &l.path, &args, &env, &l.deadline)
	l.args, l.env = strings.Split(args, "\x00"), strings.Split(env, "\x00")
	return err
}

// start starts the program. Like execvp, it passes a file of unknown format to the shell.
func (l *launch) start() (pid int, errno syscall.Errno) {
	runtime.LockOSThread() // For tiedToParent.
	script := append([]string{"sh", "--", l.path}, l.args[1:]...)
	for _, cmd := range []*exec.Cmd{command(l.path, l.args), command("/bin/sh", script)} {
		cmd.Env, cmd.SysProcAttr = append(os.Environ(), l.env...), tiedToParent()
		switch err := cmd.Start(); {
		case err == nil:
			return cmd.Process.Pid, 0
		case !errors.As(err, &errno):
			return 0, syscall.EINVAL
		case errno != syscall.ENOEXEC:
			return 0, errno
		}
	}
	return 0, errno
}

// command returns a command that inherits the standard streams.
func command(path string, args []string) *exec.Cmd {
	return &exec.Cmd{Path: path, Args: args, Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr}
}
