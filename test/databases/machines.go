package databases

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/test/poll"
)

// promised is how much memory each machine has for databases.
var promised = "2gb"

// machine is one with a manager and its servers, in a network namespace of its own: all have the usual ports.
type machine struct {
	program      string
	dir, address string
	command      func(args ...string) (string, []string) // that starts the program there
	cmd          *exec.Cmd                               // nil while it is off
	ended        chan struct{}
}

// start runs the manager.
func (m *machine) start() error {
	if err := os.MkdirAll(m.dir, 0o700); err != nil {
		return err
	}
	log, err := os.OpenFile(m.dir+".log", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer log.Close()
	program, args := m.command("manager", "--dir", m.dir, "--memory", promised)
	cmd := exec.Command(program, args...)
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		return err
	}
	ended := make(chan struct{})
	go func() { // ends with the manager
		defer close(ended)
		_ = cmd.Wait() // it is killed, most of the time
	}()
	m.cmd, m.ended = cmd, ended
	return nil
}

// killManager ends the manager as if it had crashed. Its servers go on.
func (m *machine) killManager() error {
	if m.cmd == nil {
		return nil
	}
	err := m.cmd.Process.Kill()
	<-m.ended
	m.cmd = nil
	if errors.Is(err, os.ErrProcessDone) {
		return errors.New("the manager at " + m.address + " has ended by itself")
	}
	return err
}

// sleep has the manager stand still for a while, as on a machine that was suspended: it doesn't know that time has passed.
func (m *machine) sleep(d time.Duration) error {
	p := m.cmd.Process
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	time.AfterFunc(d, func() { _ = p.Signal(syscall.SIGCONT) }) // it may have been killed
	return nil
}

// off ends everything there, as if the machine had lost its power.
func (m *machine) off() error {
	err := m.killManager()
	for _, pid := range m.servers() {
		_ = syscall.Kill(pid, syscall.SIGKILL) // it may have ended
	}
	poll.Holds(context.Background(), 10*time.Second, func() bool { return len(m.servers()) == 0 })
	return err
}

// servers returns the processes that this machine's manager has started.
func (m *machine) servers() (pids []int) {
	files, _ := filepath.Glob(filepath.Join(m.dir, "servers", "*", "pid")) // the pattern is well-formed
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			continue
		}
		pid, err := strconv.Atoi(strings.TrimSpace(string(b)))
		if err != nil || pid <= 1 {
			continue
		}
		line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if err == nil && strings.Contains(string(line), filepath.Dir(f)) {
			pids = append(pids, pid)
		}
	}
	return pids
}
