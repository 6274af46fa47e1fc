package process

import (
	"encoding/gob"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
)

// daemonMark in the environment shows a process that it is the daemon.
const daemonMark = "QUORATE_DAEMON"

func isDaemon() bool { return os.Getenv(daemonMark) != "" }

// daemonize starts this program again in a session of its own and returns: a Go
// process can't fork. The configuration must come from LoadConfig.
func daemonize(s *config.Settings) error {
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer null.Close()
	path, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(path, os.Args[1:]...)
	cmd.Env = append(os.Environ(), daemonMark+"=1", inputMark+"=1")
	cmd.Stdout, cmd.Stderr = null, null
	// A pipe keeps passwords out of the arguments, the environment and the file system.
	pipe, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	defer pipe.Close()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start in the background: %w", err)
	}
	if err := gob.NewEncoder(pipe).Encode(loadedInput.Load()); err != nil {
		return fmt.Errorf("pass the configuration to the background process: %w", err)
	}
	return cmd.Process.Release()
}

// ignoreSignals has a server outlive the terminal that it was started from, and whoever reads its log from a pipe, as redis-server does.
// People also send SIGHUP to have a log opened anew, which needs no signal here.
func ignoreSignals() { signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE) }

// WritePid writes the pidfile: the configured one, or Redis's default for a
// daemon. As in Redis a server goes on without one, but here the log says so.
func WritePid(s *config.Settings, log hclog.Logger) (remove func()) {
	path := s.Path(s.PidFile)
	if path == "" {
		if !isDaemon() {
			return func() {}
		}
		path = "/var/run/redis.pid"
	}
	if err := os.WriteFile(path, []byte(strconv.Itoa(os.Getpid())+"\n"), 0o644); err != nil {
		log.Warn("no pidfile", "error", Brief(err))
		return func() {}
	}
	return func() { _ = os.Remove(path) }
}
