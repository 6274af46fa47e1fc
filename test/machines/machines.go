package machines

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/quorate/quorate/test/ports"
)

// Port is where clients find the server of every machine.
const Port = "6379"

// commandTimeout bounds each command that changes the network.
const commandTimeout = 20 * time.Second

// Network is some machines. Its methods aren't safe for concurrent use, apart from those that only return names.
type Network struct {
	id     string // in the names of everything that is made
	subnet string // first three numbers of all addresses
	names  string // the file of hosts' names that all machines have
	hosts  []string
	loss   [][]int // percent of the packets, by the machine that receives and the one that sends
	slow   []bool

	stopRelay func() error // nil without a delay
}

// New makes a network of n machines. It needs root, or Private, and the program ip.
func New(n int) (*Network, error) {
	subnet, err := ports.Network()
	if err != nil {
		return nil, err
	}
	return NewAt(subnet, 10, n)
}

// NewAt is New in a network of which somebody gives the first three numbers, with the last one of the first machine. The test has to be Alone.
func NewAt(subnet string, first, n int) (*Network, error) {
	id := newID()
	w := &Network{id: id, subnet: subnet, names: filepath.Join(os.TempDir(), namesPrefix+id)}
	// An automatic IPv6 address would appear a second or two later, and Chromium closes all its
	// connections whenever an address appears.
	withoutIPv6 := func(link string) string {
		if _, err := os.Stat("/proc/sys/net/ipv6"); err != nil {
			return ""
		}
		return "link set " + link + " addrgenmode none"
	}
	outside := []string{"link add " + w.bridge() + " type bridge", withoutIPv6(w.bridge()), "addr add " + subnet + ".1/24 dev " + w.bridge(), "link set " + w.bridge() + " up"}
	for i := range n {
		space, here, there := w.Space(i), fmt.Sprint("qo", id, i), fmt.Sprint("qi", id, i)
		w.hosts = append(w.hosts, fmt.Sprint(subnet, ".", first+i))
		w.loss, w.slow = append(w.loss, make([]int, n)), append(w.slow, false)
		outside = append(outside, "netns add "+space, "link add "+here+" type veth peer name "+there, withoutIPv6(here),
			"link set "+there+" netns "+space+" name eth0", "link set "+here+" master "+w.bridge()+" up")
	}
	err := ip("", outside...)
	for i, host := range w.hosts {
		err = errors.Join(err, ip(w.Space(i), "link set lo up", "link set eth0 up", "addr add "+host+"/24 dev eth0"))
		if err != nil {
			return nil, errors.Join(err, w.Close())
		}
	}
	if err := w.Name(); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return w, nil
}

func (w *Network) bridge() string { return bridgePrefix + w.id }

// Space returns the name of a machine's network namespace, for ip.
func (w *Network) Space(i int) string { return spacePrefix + w.id + "-" + fmt.Sprint(i) }

// Len returns the number of machines.
func (w *Network) Len() int { return len(w.hosts) }

// Host returns the address of a machine.
func (w *Network) Host(i int) string { return w.hosts[i] }

// Addrs returns where clients and other nodes find the servers.
func (w *Network) Addrs() []string {
	out := make([]string, len(w.hosts))
	for i, h := range w.hosts {
		out[i] = h + ":" + Port
	}
	return out
}

// Command returns how a program is started on a machine. The process that it starts becomes the program.
func (w *Network) Command(i int, program string, args []string) (string, []string) {
	return "ip", append([]string{"netns", "exec", w.Space(i), "/bin/sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, w.names, program}, args...)
}

// Move gives a machine another address, of which last is the last number.
func (w *Network) Move(i, last int) error {
	if w.delayed() {
		return errors.New("cannot change an address in a network with a delay")
	}
	to := fmt.Sprint(w.subnet, ".", last)
	err := ip(w.Space(i), "addr del "+w.hosts[i]+"/24 dev eth0", "addr add "+to+"/24 dev eth0")
	w.hosts[i] = to
	return err
}

// MachineName is what a machine is called by those to which Name has given it.
func MachineName(i int) string { return fmt.Sprint("machine", i) }

// Name has the names of some machines lead to where they are now. All others are unknown from then on.
func (w *Network) Name(machines ...int) error {
	text := "127.0.0.1 localhost\n"
	for _, i := range machines {
		text += w.hosts[i] + " " + MachineName(i) + "\n"
	}
	return os.WriteFile(w.names, []byte(text), 0o644) // the same file as before, since it is mounted
}

// Close removes what is there, also after half a start.
func (w *Network) Close() error {
	var errs []error
	if w.delayed() {
		errs = append(errs, w.stopRelay())
		w.stopRelay = nil
	}
	for i := range w.hosts {
		if _, err := os.Stat(filepath.Join(spacesDir, w.Space(i))); err == nil { // its links go with it
			errs = append(errs, ip("", "netns del "+w.Space(i)))
		}
	}
	if err := os.Remove(w.names); !errors.Is(err, os.ErrNotExist) {
		errs = append(errs, err)
	}
	return errors.Join(append(errs, ip("", "link del "+w.bridge()))...)
}

// ip gives commands to iproute2, in a namespace, or "" for the test's own. The first that fails ends that.
func ip(space string, commands ...string) error {
	args := []string{"-batch", "-"}
	if space != "" {
		args = append([]string{"-n", space}, args...)
	}
	return run(strings.Join(commands, "\n")+"\n", "ip", args...)
}

// run runs a program that changes the network, and leaves nothing half done.
func run(input string, name string, args ...string) error {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stdin = strings.NewReader(input)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, out)
	}
	return nil
}
