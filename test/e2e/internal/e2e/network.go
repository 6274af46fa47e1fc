package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
	"github.com/quorate/quorate/test/wire"
)

// Credentials of the nodes that Prepare sets up.
const (
	NetworkPassword = "for-clients"
	NetworkSecret   = "between-nodes"
)

// Network is a set of simulated machines and the nodes that run on them. See package machines.
type Network struct {
	*machines.Network
	T     *testing.T
	Hosts []string // the IP address of each machine
	Nodes []*harness.Process
}

// Addr returns the client address of machine i.
func (m *Network) Addr(i int) string { return m.Hosts[i] + ":" + machines.Port }

// NewNetwork creates n machines with host names, and removes them when the test ends. It skips the
// test if the system does not support them.
func NewNetwork(t *testing.T, n int) *Network {
	t.Helper()
	if err := machines.Possible(); err != nil {
		t.Skip(err)
	}
	w, err := machines.New(n)
	flaky.Must(t, err)
	m := &Network{Network: w, T: t}
	t.Cleanup(func() { m.cleanUp(w.Close()) })
	for i := range n {
		m.Hosts = append(m.Hosts, w.Host(i))
	}
	m.UpdateNames()
	return m
}

func (m *Network) cleanUp(err error) {
	if err != nil {
		m.T.Error(err)
	}
}

// ChangeAddress gives a machine another address.
func (m *Network) ChangeAddress(i, last int) {
	m.T.Helper()
	Must(m.T, m.Move(i, last))
	m.Hosts[i] = m.Host(i)
}

// UpdateNames makes the host name of each machine resolve to its current address.
func (m *Network) UpdateNames() {
	m.T.Helper()
	all := make([]int, m.Len())
	for i := range all {
		all[i] = i
	}
	Must(m.T, m.Name(all...))
}

// Process prepares a process on machine i without starting it. It is killed when the test ends.
func (m *Network) Process(i int, dir, program string, args ...string) *harness.Process {
	path, args := m.Command(i, program, args)
	p := harness.NewProcess(machines.MachineName(i), dir, path, args...)
	m.T.Cleanup(func() {
		m.cleanUp(p.Kill())
		if m.T.Failed() {
			m.T.Logf("the last lines of %s, %s:\n%s", machines.MachineName(i), m.Host(i), p.LogTail(40))
		}
	})
	return p
}

// Prepare sets up one cluster node per machine without starting them.
func (m *Network) Prepare(args ...string) {
	binary, err := harness.Binary()
	Must(m.T, err)
	dir := m.T.TempDir()
	for i := range m.Hosts {
		name := machines.MachineName(i)
		m.Nodes = append(m.Nodes, m.Process(i, filepath.Join(dir, name), binary, append([]string{
			"--cluster-enabled", "yes", "--dir", filepath.Join(dir, name), "--requirepass", NetworkPassword, "--masterauth", NetworkSecret,
			"--cluster-announce-hostname", name}, args...)...))
	}
}

// Ask authenticates and sends one command to machine i.
func (m *Network) Ask(i int, args ...string) (wire.Reply, error) {
	conn, err := wire.Dial(m.T.Context(), m.Addr(i), ReplyTimeout)
	if err != nil {
		return wire.Reply{}, err
	}
	defer conn.Close()
	if _, err := conn.Do("AUTH", NetworkPassword); err != nil {
		return wire.Reply{}, err
	}
	r, err := conn.Do(args...)
	if err == nil && r.IsError() {
		err = errors.New(string(r.Str))
	}
	return r, err
}

// AskAny sends a command to each machine in turn, and returns the first successful reply.
func (m *Network) AskAny(args ...string) (wire.Reply, error) {
	var errs []error
	for i := range m.Hosts {
		r, err := m.Ask(i, args...)
		if err == nil {
			return r, nil
		}
		errs = append(errs, err)
	}
	return wire.Reply{}, errors.Join(errs...)
}

// AwaitComplete waits until the cluster is complete and every node lists the given hosts.
func (m *Network) AwaitComplete(what string, hosts []string) {
	m.T.Helper()
	Eventually(m.T, what, func() error {
		for i := range m.Hosts {
			info, err := m.Ask(i, "CLUSTER", "INFO")
			if err != nil {
				return err
			}
			if text := string(info.Str); !strings.Contains(text, "cluster_state:ok") || !strings.Contains(text, "quorate_complete:yes") {
				return fmt.Errorf("%s says %s", m.Hosts[i], text)
			}
			nodes, err := m.Ask(i, "CLUSTER", "NODES")
			if err != nil {
				return err
			}
			for j := range m.Hosts {
				if want := fmt.Sprintf(" %s:6379@16379,machine%d ", hosts[j], j); !strings.Contains(string(nodes.Str), want) || strings.Count(string(nodes.Str), "\n") != len(m.Hosts) {
					return fmt.Errorf("%s doesn't know%sof\n%s", m.Hosts[i], want, nodes.Str)
				}
			}
		}
		return nil
	})
}
