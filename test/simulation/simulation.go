// Package simulation runs tests of whole servers in simulated time.
//
// A test that is written with test/harness needs only to wrap its body in [Run]. Its servers then
// run inside the test's process, with real sessions and real files, but on a simulated network and
// clock. Waiting costs almost nothing there, and load on the machine causes no timeout.
//
// The alternative is a separate interface for simulated clusters. With one interface, a build
// without the tag hooks runs the same tests on real processes, so both forms stay available.
//
// A test needs real processes if it pauses a server, sets a server's environment, measures a
// process, or uses another program, a Unix socket or a library's own connections. Simulated servers
// also omit the tasks that belong to a whole process, such as linking vector sets.
package simulation

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/process"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/test/bubble"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/tool"
	"github.com/quorate/quorate/transport/peer/simnet"
)

// host is where the test and its servers are, or nil if they are real.
var host *simnet.Host

// network is the network of host.
var network *simnet.Net

// Run runs test in simulated time, under the rules of [bubble.Run]. In a build without the tag
// hooks, it runs test on real processes.
func Run(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	if !simulated.Supported {
		test(t)
		return
	}
	bubble.Run(t, func(t *testing.T) {
		only := bubble.NewHost(t)
		host, network = only.Host, only.Net
		w := &world{dir: t.TempDir(), turn: make(chan struct{}, 1)}
		t.Cleanup(w.servers.Wait) // Killed servers still use their directories.
		simulated.Route(host)
		harness.Simulate(w.launch)
		test(t)
	})
}

// SetRoundTrip sets the round trip of all connections, also those of clients, and waits until the
// servers have measured it. It has no effect on real processes.
func SetRoundTrip(trip time.Duration) {
	if network != nil {
		network.SetDelay(bubble.Loopback, bubble.Loopback, trip/2, 0)
		time.Sleep(time.Minute)
	}
}

// Listen listens on a free port of the loopback interface, which is the simulated one inside Run.
// Connect to it with test/wire.
func Listen() (net.Listener, error) {
	if host != nil {
		return host.Listen(bubble.Loopback + ":0")
	}
	return net.Listen("tcp", bubble.Loopback+":0")
}

// Tool runs a subcommand of quorate inside the test's process, where it can reach simulated servers.
func Tool(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	command, ok := tool.Find(args[0])
	if !ok {
		return fmt.Errorf("there is no subcommand %q", args[0])
	}
	err := command.Run(ctx, args[1:], stdout, stderr)
	if err == nil {
		return nil
	}
	if !tool.Silent(err) {
		fmt.Fprintln(stderr, process.Brief(err))
	}
	return fmt.Errorf("exit status %d", process.ExitStatus(err))
}

// world starts the servers of one test.
type world struct {
	dir     string
	turn    chan struct{} // Not a mutex, because the clock must advance while goroutines wait.
	servers sync.WaitGroup
}

func (w *world) exclusively(f func()) {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()
	f()
}

// launch starts a server.
//
// A killed server needs its directory until it has shut down, but the next one must be able to
// start at once. Each server therefore has a directory of its own, to which l.Dir is a link while
// the server runs.
func (w *world) launch(l harness.Launch) (harness.Instance, error) {
	if l.Path != harness.SimulatedBinary || len(l.Env) > 0 {
		return nil, fmt.Errorf("%s with the environment %q needs a real process", l.Path, l.Env)
	}
	parent, err := os.MkdirTemp(w.dir, "")
	if err != nil {
		return nil, err
	}
	i := &instance{w: w, launch: l, ended: make(chan struct{})}
	dir := filepath.Join(parent, filepath.Base(l.Dir))
	if err := errors.Join(os.Rename(l.Dir, dir), os.Symlink(dir, l.Dir), os.Symlink(l.Log, dir+".log")); err != nil {
		return nil, err
	}
	i.Server = NewServer(host, dir)
	run, err := i.Prepare(i, slices.Concat(l.Args, []string{"--bind", bubble.Loopback, "--logfile", dir + ".log"}))
	if err != nil {
		return nil, err
	}
	w.servers.Go(func() { // Ends after a signal. The test's cleanup waits for it.
		err := run()
		w.exclusively(func() { i.exited(err) })
	})
	return i, nil
}

// instance is a Server as test/harness sees it. It implements harness.Instance and simulated.Host.
type instance struct {
	*Server
	w      *world
	launch harness.Launch

	ended chan struct{} // Closed when code and err are set.
	code  int
	err   error
}

// Pid implements harness.Instance. A simulated server has no process that a test could inspect.
func (*instance) Pid() int { return -1 }

// Signal implements harness.Instance.
func (i *instance) Signal(sig os.Signal) (err error) {
	switch {
	case i.Dead():
		return os.ErrProcessDone
	case sig == syscall.SIGTERM || sig == syscall.SIGINT:
		i.Stop()
	case sig == syscall.SIGKILL:
		// The caller holds a mutex, so the kill, which waits for all other goroutines, is not here.
		i.w.servers.Go(func() { i.kill(-1, errors.New("signal: killed")) })
	default:
		return fmt.Errorf("the signal %q needs a real process", sig)
	}
	return nil
}

// Wait implements harness.Instance.
func (i *instance) Wait() (int, error) {
	<-i.ended
	return i.code, i.err
}

// kill ends the server at once, and leaves a copy of its files in place of the link.
func (i *instance) kill(code int, reason error) {
	i.w.exclusively(func() {
		if !i.Dead() {
			i.end(code, errors.Join(reason, os.Remove(i.launch.Dir), i.Kill(i.launch.Dir), i.detachLog()))
		}
	})
}

// detachLog keeps what a killed server writes during its shutdown out of the log that the test reads.
func (i *instance) detachLog() error {
	text, err := os.ReadFile(i.launch.Log)
	return errors.Join(err, os.Remove(i.Dir()+".log"), os.Remove(i.launch.Log), os.WriteFile(i.launch.Log, text, 0o644))
}

// exited handles the return of the server's main function.
func (i *instance) exited(err error) {
	if i.Dead() {
		_ = os.RemoveAll(i.Dir()) // The test's cleanup reports what cannot be removed.
		return
	}
	i.Disconnect()
	code := 0
	if err != nil {
		code = process.ExitStatus(err)
	}
	i.end(code, errors.Join(err, os.Remove(i.launch.Dir), os.Rename(i.Dir(), i.launch.Dir)))
}

func (i *instance) end(code int, err error) {
	i.code, i.err = code, err
	close(i.ended)
}

// Exit implements simulated.Host.
func (i *instance) Exit(err error) { i.w.servers.Go(func() { i.kill(1, err) }) }
