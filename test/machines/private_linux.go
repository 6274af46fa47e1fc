package machines

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/test/ports"
)

// insidePrivate is set in the environment of the program that Private has started.
const insidePrivate = "QUORATE_TEST_PRIVATE"

// Private runs this program again in a network and mount namespace of its own, and ends with its status; there it returns, and where the
// system forbids this: Possible says so then. So users other than root can make machines, who get a user namespace as well and are root in
// it, and nothing of this machine is between them: once Docker has run, its firewall drops what crosses any bridge here. There is no way from
// there to other hosts, so prepare does first what needs one, and returns what to add to the environment.
func Private(prepare func() (env []string, err error)) error {
	if err := leave(prepare); !errors.Is(err, errNotAllowed) {
		return err
	}
	return nil
}

// Alone is Private for tests whose machines have addresses that aren't drawn (NewAt), as nothing else is there that could have them.
// It returns an error where the system forbids it, and where this machine has a link to the network that is meant: then it isn't ours.
func Alone(network string, prepare func() (env []string, err error)) error {
	linked, err := ports.Linked(network)
	if err == nil && linked {
		err = fmt.Errorf("this machine has a link to the network %s.0", network)
	}
	if err != nil {
		return err
	}
	return leave(prepare)
}

// leave runs this program again in its own namespaces, and returns there.
func leave(prepare func() (env []string, err error)) error {
	if os.Getenv(insidePrivate) != "" {
		// ip keeps the names of namespaces in /run/netns.
		return errors.Join(unix.Mount("tmpfs", "/run", "tmpfs", 0, ""), ip("", "link set lo up"))
	}
	// Without ip, not even the loopback interface of the new namespace can be brought up.
	if !slices.ContainsFunc([]string{"ip", "/usr/sbin/ip", "/sbin/ip"}, func(name string) bool {
		_, err := exec.LookPath(name)
		return err == nil
	}) {
		return fmt.Errorf("%w, and the program ip", errNotAllowed)
	}
	env, err := prepare()
	if err != nil {
		return err
	}
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Env = append(append(os.Environ(), env...), insidePrivate+"=yes", "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	// Mounts of unshared namespaces stay there, also those of root.
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS, Pdeathsig: syscall.SIGKILL}
	if os.Getuid() != 0 {
		cmd.SysProcAttr.Cloneflags = syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}}
	}
	// If a signal ended this process, the kernel would kill the child before it could clean up.
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	defer close(signals)
	defer signal.Stop(signals)
	if cmd.Start() != nil {
		return errNotAllowed
	}
	// Ends when this function returns or the process exits.
	go func() {
		for s := range signals {
			_ = cmd.Process.Signal(s) // fails only if the child has exited
		}
	}()
	if err := cmd.Wait(); cmd.ProcessState == nil {
		return err
	}
	os.Exit(cmd.ProcessState.ExitCode())
	return nil
}
