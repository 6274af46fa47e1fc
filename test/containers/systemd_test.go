package containers

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
)

// debian is what the machines of TestSystemd are made of. It isn't pulled.
const debian = "debian:stable-slim"

// A machine has systemd as its first process, and a network that goes when network.target says so: an engine's own stays to the end.
const (
	machineFile = "FROM " + debian + `
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends systemd-sysv dbus iproute2 redis-tools adduser
COPY quorate.deb /
COPY interface.service /etc/systemd/system/
RUN systemctl enable interface
STOPSIGNAL SIGRTMIN+3
CMD ["/lib/systemd/systemd"]
`
	interfaceUnit = `[Unit]
Before=network.target
Wants=network.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStop=ip link set eth0 down
[Install]
WantedBy=multi-user.target
`
)

// TestSystemd has the .deb's services on three machines, which are restarted, and one of which loses the package for a while. Others take over before
// the network goes: without that clients would wait for ten seconds.
func TestSystemd(t *testing.T) {
	if err := exec.Command("docker", "image", "inspect", debian).Run(); err != nil {
		t.Skipf("no container engine answers, or it doesn't have %s: %v", debian, err)
	}
	e := &engine{t}
	files := t.TempDir()
	e.deb(filepath.Join(files, "quorate.deb"))
	for name, text := range map[string]string{"Dockerfile": machineFile, "interface.service": interfaceUnit} {
		if err := os.WriteFile(filepath.Join(files, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	image, err := e.try(nil, "docker", "build", "-q", "--network", "host", files)
	if err != nil {
		t.Skipf("no machine can be made, which takes Debian's packages: %v", err)
	}
	image = strings.TrimSpace(image)
	t.Cleanup(func() { _, _ = e.try(nil, "docker", "image", "rm", "--no-prune", image) }) // Debian's packages stay for the next time
	network := strings.TrimSpace(e.run("docker", "network", "create", fmt.Sprintf("quorate-systemd-%d", os.Getpid())))
	t.Cleanup(func() { _, _ = e.try(nil, "docker", "network", "rm", network) })

	var machines, addresses, nodes []string
	for range 3 {
		// CAP_SYS_RESOURCE is what an engine in a container may not have itself. systemd does without.
		m := e.container("--network", network, "--cap-add", "ALL", "--cap-drop", "SYS_RESOURCE", "--security-opt", "seccomp=unconfined",
			"--security-opt", "apparmor=unconfined", "--security-opt", "systempaths=unconfined", "--cgroupns", "host", "-v", "/sys/fs/cgroup:/sys/fs/cgroup",
			"--tmpfs", "/run", "--tmpfs", "/run/lock", image)
		address := strings.TrimSpace(e.run("docker", "inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", m))
		machines, addresses, nodes = append(machines, m), append(addresses, address), append(nodes, address+":6379")
	}
	inside := func(m, script string) string {
		t.Helper()
		return e.run("docker", "exec", "-e", "DEBIAN_FRONTEND=noninteractive", "-e", "QUORATE_MANAGER_PASSWORD=redis123", m, "sh", "-ec", script)
	}
	whole := func() {
		t.Helper()
		for _, m := range machines {
			e.waitFor("1", "docker", "exec", m, "sh", "-c", "redis-cli info quorate | grep -c cluster_complete:yes")
			e.waitFor("The cluster is healthy: 1 database is available.", "docker", "exec", m, "sh", "-c", "quorate manager status | head -n 1")
		}
	}
	for i, m := range machines {
		e.waitFor("running", "docker", "exec", m, "systemctl", "is-system-running")
		inside(m, "apt-get install -y /quorate.deb; systemctl stop quorate; rm -r /var/lib/quorate/*")
		inside(m, "printf 'bind 0.0.0.0\nprotected-mode no\nmasterauth secret\nquorate-initial-nodes "+strings.Join(nodes, " ")+"\n' >>/etc/quorate/redis.conf")
		inside(m, "systemctl start --no-block quorate; systemctl enable --now quorate-manager")
		e.waitFor("", "docker", "exec", m, "test", "-S", "/var/lib/quorate-manager/api")
		if i == 0 {
			inside(m, "quorate manager create --user admin@redis.com --address "+addresses[0])
		} else {
			inside(m, "quorate manager join "+addresses[0]+" --user admin@redis.com --address "+addresses[i])
		}
	}
	inside(machines[0], "quorate manager database create db-1 --replication --port 12000")
	whole()

	for _, c := range []struct {
		name, port string
		script     string // what is done at the primary's machine
		restarts   bool   // the machine, after that
	}{
		{"a server", "6379", "", true},
		{"a manager's database", "12000", "", true},
		{"a database whose manager was stopped", "12000", "systemctl stop quorate-manager", true},
		{"no package for a while", "12000", "apt-get remove -y quorate; apt-get install -y /quorate.deb", false},
	} {
		primary := slices.IndexFunc(machines, func(m string) bool {
			if c.port == "6379" {
				return strings.HasPrefix(inside(m, "redis-cli role"), "master")
			}
			return strings.Contains(inside(m, "quorate manager status copies | grep ' primary '"), fmt.Sprintf(" machine:%d ", slices.Index(machines, m)+1))
		})
		if primary < 0 {
			t.Fatalf("%s: no machine has the primary", c.name)
		}
		end := writes(t, c.name, addresses[(primary+1)%3]+":"+c.port)
		inside(machines[primary], c.script)
		if c.restarts {
			e.run("docker", "restart", "-t", "60", machines[primary])
		}
		whole()
		end()
	}
}

// writes counts up at a server until the function that it returns is called, which looks whether clients had to wait, and whether all is there.
func writes(t *testing.T, name, address string) (end func()) {
	client := redis.NewClient(&redis.Options{Addr: address, MaxRetries: -1, ReadTimeout: time.Minute})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	var acknowledged int
	var longest time.Duration
	var failure error
	go func() {
		defer close(done)
		for ctx.Err() == nil && failure == nil {
			begin := time.Now()
			if failure = client.Incr(t.Context(), name).Err(); failure == nil {
				acknowledged++
			}
			longest = max(longest, time.Since(begin))
		}
	}()
	return func() {
		t.Helper()
		cancel()
		<-done
		got, err := client.Get(t.Context(), name).Int()
		if failure != nil || err != nil || got != acknowledged || longest > 5*time.Second {
			t.Errorf("%s: %d of %d writes are there, the slowest took %v; %v, %v", name, got, acknowledged, longest, failure, err)
		}
		t.Logf("%s: %d writes, the slowest took %v", name, acknowledged, longest)
		_ = client.Close()
	}
}

// deb makes the package of this checkout, without its pages for man and completions.
func (e *engine) deb(to string) {
	e.t.Helper()
	dist := e.t.TempDir()
	arch := strings.TrimSpace(e.run("go", "env", "GOARCH"))
	if err := os.MkdirAll(filepath.Join(dist, "share", "man1"), 0o755); err != nil {
		e.t.Fatal(err)
	}
	for _, name := range []string{"man1/quorate.1", "man1/quorate-backup.1", "quorate.fish", "quorate.bash", "_quorate", "licenses.txt"} {
		if err := os.WriteFile(filepath.Join(dist, "share", name), nil, 0o600); err != nil {
			e.t.Fatal(err)
		}
	}
	e.run("go", "build", "-C", repository, "-o", filepath.Join(dist, "bin", "linux-"+arch, "quorate"), ".")
	if _, err := e.try([]string{"DIST=" + dist, "VERSION=1.2.3", "SOURCE_DATE_EPOCH=1700000000"}, repository+"/packaging/linux/build.sh"); err != nil {
		e.t.Fatal(err)
	}
	if err := os.Rename(filepath.Join(dist, "quorate_1.2.3_"+arch+".deb"), to); err != nil {
		e.t.Fatal(err)
	}
}
