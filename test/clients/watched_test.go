package clients

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/wire"
)

// watched is a primary with two replicas and three Sentinels, all of one program. Quorate and Redis get the same files, so that
// what clients hear differs by the program alone.
type watched struct {
	servers, watchers []*harness.Process
	addrs, sentinels  []string
}

const (
	watchedName = "mymaster"
	replyLimit  = 5 * time.Second
	settleLimit = 90 * time.Second // until a change is over, or a new system is ready for one
)

// startWatched starts the system, and waits until its primary could be replaced.
func startWatched(t *testing.T, binary string, args ...string) *watched {
	t.Helper()
	ports, err := harness.FreePorts(6, 0)
	flaky.Must(t, err)
	addrs, dir := harness.Addrs(ports), t.TempDir()
	w := &watched{addrs: addrs[:3], sentinels: addrs[3:]}
	start := func(name string, port int, conf string, more ...string) *harness.Process {
		own := filepath.Join(dir, name)
		conf = fmt.Sprintf("port %d\nbind 127.0.0.1\ndir %s\n%s", port, own, conf)
		file := filepath.Join(own, "server.conf")
		if err := errors.Join(os.Mkdir(own, 0o755), os.WriteFile(file, []byte(conf), 0o600)); err != nil {
			t.Fatal(err)
		}
		p := harness.NewProcess(name, own, binary, append([]string{file}, more...)...)
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if t.Failed() {
				t.Logf("--- %s\n%s", name, p.LogTail(20))
			}
			if err := p.Kill(); err != nil {
				t.Error(err)
			}
		})
		return p
	}
	for i := range w.addrs {
		conf := ""
		if i > 0 {
			conf = fmt.Sprintf("replicaof 127.0.0.1 %d\n", ports[0])
		}
		w.servers = append(w.servers, start(fmt.Sprint("server", i), ports[i], conf, args...))
		w.await(t, "the server answers", func() error { return w.ask(nil, w.addrs[i], "PING") })
	}
	w.await(t, "the replicas follow", func() error {
		var r wire.Reply
		err := w.ask(&r, w.addrs[0], "INFO", "replication")
		if err == nil && strings.Count(string(r.Str), "state=online") != 2 {
			err = fmt.Errorf("%s", r.Str)
		}
		return err
	})
	for i := range w.sentinels {
		w.watchers = append(w.watchers, start(fmt.Sprint("sentinel", i), ports[3+i], fmt.Sprintf(
			"sentinel monitor %s 127.0.0.1 %d 2\nsentinel down-after-milliseconds %s %d\n", watchedName, ports[0], watchedName, downAfter.Milliseconds()), "--sentinel"))
	}
	for _, addr := range w.sentinels {
		w.await(t, "the Sentinels know all", func() error {
			var r wire.Reply
			if err := w.ask(&r, addr, "SENTINEL", "MASTER", watchedName); err != nil {
				return err
			}
			fields := r.Strings()
			for i := 0; i+1 < len(fields); i += 2 {
				if want := map[string]string{"num-slaves": "2", "num-other-sentinels": "2", "flags": "master"}[fields[i]]; want != "" && fields[i+1] != want {
					return fmt.Errorf("%s is %s", fields[i], fields[i+1])
				}
			}
			err := w.ask(&r, addr, "SENTINEL", "REPLICAS", watchedName)
			if err == nil && strings.Count(string(r.Raw), "master-link-status\r\n$2\r\nok\r\n") != 2 {
				err = errors.New("a replica doesn't follow")
			}
			return errors.Join(err, w.ask(nil, addr, "SENTINEL", "CKQUORUM", watchedName))
		})
	}
	return w
}

// ask sends a command, and stores the answer if r isn't nil.
func (w *watched) ask(r *wire.Reply, addr string, args ...string) error {
	got, err := wire.Once(context.Background(), addr, replyLimit, args...)
	if r != nil {
		*r = got
	}
	return err
}

func (w *watched) await(t *testing.T, what string, check func() error) {
	t.Helper()
	poll.NoError(t, settleLimit, what, check)
}

// primary waits until all Sentinels name the same server, another one than the first, which is no primary any more.
func (w *watched) primary(t *testing.T) (addr string) {
	t.Helper()
	w.await(t, "all name the new primary", func() error {
		names := map[string]bool{}
		for _, s := range w.sentinels {
			var r wire.Reply
			if err := w.ask(&r, s, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", watchedName); err != nil {
				return err
			}
			addr = strings.Join(r.Strings(), ":")
			names[addr] = true
		}
		if len(names) != 1 || addr == w.addrs[0] {
			return fmt.Errorf("named are %v", names)
		}
		if !w.servers[0].Running() {
			return nil
		}
		var r wire.Reply
		err := w.ask(&r, w.addrs[0], "ROLE")
		if err == nil && (len(r.Elems) == 0 || string(r.Elems[0].Str) != "slave") {
			err = errors.New("the former primary is none yet")
		}
		return err
	})
	return addr
}
