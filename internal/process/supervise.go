package process

import (
	"net"
	"os"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/descriptors"
)

// Supervisor reports to the service manager that has started the process: directive
// supervised. The zero value reports to nobody.
type Supervisor struct {
	log     hclog.Logger
	socket  string // of systemd, "" for others
	upstart bool
}

// SupervisedBy finds the service manager. As in redis-server the environment decides where
// the directive is auto, and must fit it otherwise.
func SupervisedBy(s *config.Settings, log hclog.Logger) Supervisor {
	socket, job := os.Getenv("NOTIFY_SOCKET"), os.Getenv("UPSTART_JOB")
	mode := s.Supervised
	if mode == "auto" {
		switch {
		case job != "":
			mode = "upstart"
		case socket != "":
			mode = "systemd"
		}
	}
	switch {
	case mode == "systemd" && socket == "":
		log.Warn("systemd supervision requested, but NOTIFY_SOCKET not found")
	case mode == "upstart" && job == "":
		log.Warn("upstart supervision requested, but UPSTART_JOB not found")
	case mode == "systemd":
		return Supervisor{log: log, socket: socket}
	case mode == "upstart":
		return Supervisor{log: log, upstart: true}
	}
	return Supervisor{}
}

// active reports whether there is a service manager to report to. It expects the process
// itself, and not a daemon that the process has left behind.
func (v Supervisor) active() bool { return v.socket != "" || v.upstart }

// Name is Redis's word for the manager in INFO: no also where one is configured that isn't there.
func (v Supervisor) Name() string {
	switch {
	case v.upstart:
		return "upstart"
	case v.socket != "":
		return "systemd"
	}
	return "no"
}

// patience is how long systemd is asked to wait at a time, and a third of it how often: loading
// much data takes longer than its default of 90 s, after which it would begin anew.
const patience = 60 * time.Second

const extendTimeout = "EXTEND_TIMEOUT_USEC=60000000"

// AwaitReady keeps systemd waiting until ready closes, and then reports that the server is
// ready, or stop closes.
func (v Supervisor) AwaitReady(ready, stop <-chan struct{}) {
	t := time.NewTicker(patience / 3)
	defer t.Stop()
	for {
		select {
		case <-ready:
			v.notify("STATUS=Ready to accept connections\nREADY=1")
			if v.upstart {
				// Upstart waits for this signal and continues the process.
				if err := syscall.Kill(os.Getpid(), syscall.SIGSTOP); err != nil {
					v.log.Warn("upstart not notified that the server is ready", "reason", err)
				}
			}
			return
		case <-stop:
			return
		case <-t.C:
			v.notify(extendTimeout)
		}
	}
}

// Stopping reports that the end has begun.
func (v Supervisor) Stopping() { v.notify("STOPPING=1") }

// WhileAdvancing runs work, and keeps systemd waiting for as long as the result of progress changes.
func (v Supervisor) WhileAdvancing(progress func() int64, work func() error) error {
	done := make(chan error)
	go func() { done <- work() }() // Awaited below.
	for seen, tick := int64(0), time.Tick(patience/3); ; {
		select {
		case err := <-done:
			return err
		case <-tick:
		}
		if now := progress(); now != seen {
			seen = now
			v.notify(extendTimeout)
		}
	}
}

// notify sends a message in the protocol of sd_notify(3).
func (v Supervisor) notify(state string) {
	if v.socket == "" {
		return
	}
	// Without the message that the server is ready systemd would end it.
	conn, err := descriptors.Patiently(func() (net.Conn, error) {
		return net.Dial("unixgram", v.socket) // an "@" begins a name without a file here, too
	})
	if err == nil {
		_, err = conn.Write([]byte(state))
		_ = conn.Close() // a datagram is sent or not
	}
	if err != nil {
		v.log.Warn("systemd not notified", "state", state, "reason", err)
	}
}
