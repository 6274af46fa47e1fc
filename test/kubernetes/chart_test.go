package kubernetes

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorate/quorate/test/poll"
)

var images = flag.String("images", "", "`directory` with the images as archives: test with them, as root and in a network namespace of its own")

const patience = 3 * time.Minute

// cluster is a running Kubernetes.
type cluster struct {
	t   *testing.T
	dir string
}

func start(t *testing.T) *cluster {
	t.Helper()
	if *images == "" {
		t.Skip(`-images is missing: see "make kubernetes"`)
	}
	dir, err := os.MkdirTemp("", "k") // short, as it is a part of sockets' names
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{t, dir}
	archives, err := filepath.Glob(filepath.Join(*images, "*.tar"))
	if err != nil || len(archives) == 0 {
		t.Fatalf("no archives in %s: %v", *images, err)
	}
	for _, archive := range archives {
		c.run("ln", "-s", archive, dir)
	}
	t.Cleanup(func() {
		if t.Failed() {
			logs, _ := c.try("sh", "-c", "tail -n 5 "+dir+"/*.log; kubectl get pods,events -A")
			t.Log(logs)
		}
		c.run("./cluster.sh", "down", dir)
		if err := os.RemoveAll(dir); err != nil {
			t.Error(err)
		}
	})
	c.run("./cluster.sh", "up", dir)
	return c
}

func (c *cluster) run(words ...string) string {
	c.t.Helper()
	out, err := c.try(words...)
	if err != nil {
		c.t.Fatalf("%s: %v: %s", strings.Join(words, " "), err, out)
	}
	return out
}

func (c *cluster) try(words ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(c.dir, "super-admin.conf"))
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// volumes gives pods room for their data, as a storage class does elsewhere.
func (c *cluster) volumes(n int) {
	c.t.Helper()
	var text bytes.Buffer
	for i := range n {
		path := filepath.Join(c.dir, fmt.Sprint("data", i))
		if err := os.Mkdir(path, 0o700); err != nil {
			c.t.Fatal(err)
		}
		if err := os.Chown(path, 999, 999); err != nil {
			c.t.Fatal(err)
		}
		fmt.Fprintf(&text, "---\napiVersion: v1\nkind: PersistentVolume\nmetadata: {name: data%d}\nspec: {capacity: {storage: 10Gi}, accessModes: [ReadWriteOnce], hostPath: {path: %q}}\n", i, path)
	}
	file := filepath.Join(c.dir, "volumes.yaml")
	if err := os.WriteFile(file, text.Bytes(), 0o600); err != nil {
		c.t.Fatal(err)
	}
	c.run("kubectl", "apply", "-f", file)
}

// ready waits until so many pods are.
func (c *cluster) ready(pods int) {
	c.t.Helper()
	poll.NoError(c.t, patience, fmt.Sprintf("%d pods are ready", pods), func() error {
		got, err := c.try("kubectl", "get", "statefulset", "quorate", "-o", "jsonpath={.status.readyReplicas} {.status.updatedReplicas} {.status.replicas}")
		if want := fmt.Sprintf("%d %d %d", pods, pods, pods); err == nil && got == want {
			return nil
		}
		return fmt.Errorf("%q, %v", got, err)
	})
}

// load writes until it is told to end, each member once more after an error.
type load struct {
	client *redis.Client
	stop   chan struct{}
	done   chan struct{}
	acked  int
	errs   []error
}

func (c *cluster) load() *load {
	c.t.Helper()
	host := c.run("kubectl", "get", "service", "quorate", "-o", "jsonpath={.spec.clusterIP}")
	l := &load{stop: make(chan struct{}), done: make(chan struct{}), client: redis.NewClient(&redis.Options{Addr: host + ":6379", Password: "secret", MaxRetries: -1,
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}})}
	// Ends when stop closes; end waits.
	go func() {
		defer close(l.done)
		for {
			select {
			case <-l.stop:
				return
			case <-time.After(5 * time.Millisecond):
			}
			if err := l.client.SAdd(context.Background(), "acked", l.acked).Err(); err != nil {
				l.errs = append(l.errs, err)
			} else {
				l.acked++
			}
		}
	}()
	return l
}

// end returns the errors that clients have seen, once everything acknowledged is there.
func (l *load) end(t *testing.T) []error {
	t.Helper()
	close(l.stop)
	<-l.done
	there, err := l.client.SCard(context.Background(), "acked").Result()
	if extra := int(there) - l.acked; err != nil || l.acked == 0 || extra != 0 && extra != 1 { // one may be on its way
		t.Errorf("%d writes were acknowledged, and %d are there: %v", l.acked, there, err)
	}
	if err := l.client.Del(context.Background(), "acked").Err(); err != nil {
		t.Error(err)
	}
	return l.errs
}

// TestChart installs the chart, and does to it under load what happens to pods.
func TestChart(t *testing.T) {
	c := start(t)
	c.volumes(5)
	c.run("kubectl", "create", "secret", "generic", "quorate", "--from-literal=username=default", "--from-literal=password=secret", "--from-literal=nodes=nodes")
	chart := []string{"quorate", "../../packaging/helm/quorate", "--set", "resources.requests.memory=128Mi", "--set"}
	c.run(append(append([]string{"helm", "install"}, chart...), "replicas=3")...)
	c.ready(3)
	c.run("helm", "test", "quorate")

	l := c.load()
	c.run("kubectl", "rollout", "restart", "statefulset", "quorate")
	c.run("kubectl", "rollout", "status", "statefulset", "quorate")
	c.ready(3)
	c.run("kubectl", "drain", "machine1", "--ignore-daemonsets")
	c.ready(3)
	c.run("kubectl", "uncordon", "machine1")
	if errs := l.end(t); len(errs) > 0 {
		t.Errorf("clients saw %d errors while pods were replaced one after the other: %v", len(errs), errs[0])
	}

	l = c.load()
	c.run("kubectl", "delete", "pod", "quorate-0", "--grace-period=0", "--force")
	c.ready(3)
	c.run("kubectl", "delete", "pods", "--all")
	c.ready(3)
	l.end(t)

	c.run(append(append([]string{"helm", "upgrade"}, chart...), "replicas=5")...)
	c.ready(5)
	if out := c.run("kubectl", "exec", "quorate-4", "--", "quorate", "cluster", "status"); strings.Count(out, "quorate-") < 5 {
		t.Errorf("%s", out)
	}
}
