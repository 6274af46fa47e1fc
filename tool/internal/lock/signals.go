package lock

// "quorate lock" runs a program while it holds a lease on the server, and that program should get
// each signal exactly once. A signal to this process alone must be forwarded. One to the whole
// process group or service has reached the program already, and many programs skip their cleanup if
// it arrives twice. The kernel does not say which kind a signal is, so an idle child serves as a
// witness: it dies of the second kind only. It is cat instead of this executable, so that "pkill
// quorate" does not match it.

import (
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"time"
)

// settleTime allows for senders such as timeout and systemd, which signal this process first and
// the others next.
const settleTime = 50 * time.Millisecond

var (
	// ending lists the signals that end the wait for the lease.
	ending = []os.Signal{syscall.SIGHUP, syscall.SIGINT, syscall.SIGQUIT, syscall.SIGTERM, syscall.SIGALRM, syscall.SIGABRT}
	// forwarded lists the signals that are passed on to the program.
	forwarded = append([]os.Signal{syscall.SIGUSR1, syscall.SIGUSR2, syscall.SIGWINCH}, ending...)
	// ignored records what the caller ignores, as nohup does, before main installs its handlers.
	// The Go runtime keeps that information only for these two signals.
	ignored = map[os.Signal]bool{
		syscall.SIGHUP: signal.Ignored(syscall.SIGHUP),
		syscall.SIGINT: signal.Ignored(syscall.SIGINT),
	}
)

// catch returns a channel for the signals. Those that the caller ignores stay ignored, so that the
// program inherits that.
func catch(signals ...os.Signal) chan os.Signal {
	caught := make(chan os.Signal, len(signals))
	for _, sig := range signals {
		if ignored[sig] {
			signal.Ignore(sig)
		} else {
			signal.Notify(caught, sig)
		}
	}
	return caught
}

// settle returns first and the signals that follow within settleTime, each of them once.
func settle(first os.Signal, more <-chan os.Signal) []syscall.Signal {
	time.Sleep(settleTime)
	batch := []syscall.Signal{first.(syscall.Signal)}
	for len(more) > 0 {
		if sig := (<-more).(syscall.Signal); !slices.Contains(batch, sig) {
			batch = append(batch, sig)
		}
	}
	return batch
}

// A witness is called to end the witness process. It returns the signal that had killed it, or -1.
type witness func() syscall.Signal

// startWitness starts a witness. If that fails, all signals appear to be for this process alone.
func startWitness() witness {
	cmd := exec.Command("/bin/sh", "-c", "ulimit -c 0; exec cat")
	cmd.Env = []string{} // The shell then uses its default PATH.
	in, err := cmd.StdinPipe()
	if err != nil || cmd.Start() != nil {
		return func() syscall.Signal { return -1 }
	}
	return func() syscall.Signal {
		in.Close()
		_ = cmd.Process.Signal(syscall.SIGCONT) // It may be suspended, or dead.
		if _ = cmd.Wait(); cmd.ProcessState == nil {
			return -1
		}
		return cmd.ProcessState.Sys().(syscall.WaitStatus).Signal()
	}
}

// dieOf ends this process with sig, because a shell continues its script after a mere exit status.
// It returns that status if the Go runtime cannot die quietly of sig, or if this is process 1.
func dieOf(sig syscall.Signal) error {
	if os.Getpid() != 1 && (sig == syscall.SIGHUP || sig == syscall.SIGINT || sig == syscall.SIGTERM) {
		signal.Reset(sig)
		_ = syscall.Kill(os.Getpid(), sig) // A process can always signal itself.
		time.Sleep(killTimeout)            // Another thread may receive it.
	}
	return signalStatus(sig)
}
