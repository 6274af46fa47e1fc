package clients

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
	"github.com/quorate/quorate/test/poll"
)

// resumeLimit is below the minute after which go-redis reloads the slot map by default.
const resumeLimit = 50 * time.Second

// TestSilentPrimary runs the connection code of docs/clients.md and the "register" examples while
// the primary stops responding without closing its connections. With -clients.long, it combines
// each mode with each fault, and with a fast and a slow failover.
func TestSilentPrimary(t *testing.T) {
	if err := machines.Possible(); err != nil {
		t.Skip(err)
	}
	faults := map[string]func(*harness.Process) error{"frozen": freeze, "dropped": dropPackets}
	short := []string{"sentinel-frozen-15000", "cluster-dropped-15000"}
	for mode, programs := range silentPrograms(t) {
		for fault, silence := range faults {
			for _, nodeTimeout := range []string{"15000", "20000"} {
				name := mode + "-" + fault + "-" + nodeTimeout
				if !*longRuns && !slices.Contains(short, name) {
					continue
				}
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					c := harness.New(t, harness.Options{
						Kind: harness.Quorate{Plain: mode == "sentinel", Cluster: mode == "cluster"},
						Args: append([]string{"--cluster-node-timeout", nodeTimeout}, harness.PagesArg...),
					})
					checkResumption(t, c, mode, programs, silence)
				})
			}
		}
	}
}

// checkResumption starts the programs, silences the primary, and waits until all write again.
func checkResumption(t *testing.T, c *harness.Cluster, mode string, programs commandLines,
	silence func(*harness.Process) error,
) {
	if mode == "cluster" {
		flaky.Must(t, c.WaitSettled(t.Context()))
	}
	primary := findPrimary(t, c, mode)
	if mode == "sentinel" { // go-redis asks for the other Sentinels only when it connects.
		sentinel := redis.NewSentinelClient(&redis.Options{Addr: c.PagesAddr(primary)})
		defer sentinel.Close()
		poll.True(t, startLimit, "the primary knows the other Sentinels", func() bool {
			return len(sentinel.Sentinels(t.Context(), "mymaster").Val()) == 2
		})
	}
	var running []*harness.Process
	for name, command := range programs {
		// The worst case is a client that depends on the primary for discovery too. go-redis uses
		// the Sentinel that replies first, so it has to learn of the others from the primary.
		order := []int{primary, (primary + 1) % 3, (primary + 2) % 3}
		if mode == "sentinel" && strings.HasPrefix(name, "go-redis") {
			order = []int{primary, primary, primary}
		}
		running = append(running, startProgram(t, c, name, command, order))
	}
	awaitWrites(t, running, "the start")
	if now := findPrimary(t, c, mode); now != primary {
		t.Logf("the primary has moved, so this is not the worst case:\n%s", c.LogTails(15))
		primary = now
	}
	t.Cleanup(func() { flaky.Must(t, c.Kill(primary)) }) // It may not react to SIGTERM.
	flaky.Must(t, silence(c.Node(primary)))
	awaitWrites(t, running, "the fault")
	for _, p := range running {
		if countOutput(t, p, "lost the lease") > 0 {
			flaky.Errorf(t, "%s did not renew its lease in time:\n%s", p.Name(), p.LogTail(30))
		}
	}
}

// findPrimary returns the index of the node to which the programs send their writes.
func findPrimary(t *testing.T, c *harness.Cluster, mode string) (primary int) {
	poll.NoError(t, startLimit, "the primary is known", func() error {
		if mode == "cluster" {
			db := redis.NewClusterClient(&redis.ClusterOptions{Addrs: c.Addrs()})
			defer db.Close()
			node, err := db.MasterForKey(t.Context(), "key")
			if err == nil {
				primary = c.Index(node.Options().Addr)
			}
			return err
		}
		sentinel := redis.NewSentinelClient(&redis.Options{Addr: c.PagesAddr(0)})
		defer sentinel.Close()
		addr, err := sentinel.GetMasterAddrByName(t.Context(), "mymaster").Result()
		if err == nil {
			primary = c.Index(net.JoinHostPort(addr[0], addr[1]))
		}
		return err
	})
	return primary
}

// startProgram runs a client with the addresses of the given nodes until the test ends.
func startProgram(t *testing.T, c *harness.Cluster, name string, command []string,
	nodes []int,
) *harness.Process {
	var env, sentinels []string
	for i, node := range nodes {
		env = append(env, fmt.Sprintf("HOST%d=%s", i+1, harness.Host(c.Addr(node))))
		sentinels = append(sentinels, c.PagesAddr(node))
	}
	p := harness.NewProcess(name, filepath.Join(t.TempDir(), name), command[0], command[1:]...)
	p.SetEnv(append(env, "SENTINELS="+strings.Join(sentinels, ","))...)
	flaky.Must(t, p.Start())
	t.Cleanup(func() { flaky.Must(t, p.Kill()) })
	return p
}

// awaitWrites waits for two more writes of each program, because the first may have been
// acknowledged already.
func awaitWrites(t *testing.T, programs []*harness.Process, event string) {
	const write = "(?m)^(wrote|renewed)"
	began, before := time.Now(), map[*harness.Process]int{}
	for _, p := range programs {
		before[p] = countOutput(t, p, write)
	}
	poll.NoError(t, resumeLimit, "all clients write after "+event, func() (err error) {
		for p, n := range before {
			if countOutput(t, p, write) < n+2 {
				err = errors.Join(err, fmt.Errorf("%s is stuck:\n%s", p.Name(), p.LogTail(5)))
				continue
			}
			t.Logf("%s: two writes %.1f s after %s", p.Name(), time.Since(began).Seconds(), event)
			delete(before, p)
		}
		return err
	})
}

// countOutput counts the matches of a pattern in the output of a program that must be running.
func countOutput(t *testing.T, p *harness.Process, pattern string) int {
	out, err := os.ReadFile(p.LogPath())
	if err = errors.Join(err, p.Crashed()); err != nil {
		t.Fatal(err)
	}
	return len(regexp.MustCompile(pattern).FindAll(out, -1))
}

// freeze suspends a node. Its kernel still accepts connections and acknowledges data.
func freeze(node *harness.Process) error { return node.Signal(syscall.SIGSTOP) }

// dropPackets discards all IP packets to and from a node's machine. ARP still works, so new
// connections time out instead of failing.
func dropPackets(node *harness.Process) error {
	namespace := fmt.Sprintf("/proc/%d/ns/net", node.Pid())
	theirs, _ := os.Readlink(namespace)
	if ours, err := os.Readlink("/proc/self/ns/net"); err != nil || ours == theirs {
		return errors.New("cannot drop packets: the node has no network namespace of its own")
	}
	nft := exec.Command("nsenter", "--net="+namespace, "nft", "-f", "-")
	nft.Stdin = strings.NewReader(`table ip silent {
		chain in { type filter hook input priority 0; iifname "eth0" drop; }
		chain out { type filter hook output priority 0; oifname "eth0" drop; }
	}
	`)
	if out, err := nft.CombinedOutput(); err != nil {
		return fmt.Errorf("nft: %w: %s", err, out)
	}
	return nil
}
