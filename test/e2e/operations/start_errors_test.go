package operations

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// startArgs are the options of a server on a free port with its data in dir.
func startArgs(t *testing.T, dir string, more ...string) (binary string, args []string) {
	t.Helper()
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	return binary, append([]string{"--port", strconv.Itoa(ports[0]), "--bind", "127.0.0.1", "--dir", dir, "--quorate-metrics-port", "0"}, more...)
}

// TestStartRefused checks that a failed start prints a one-line reason, exits with status 1 and
// leaves no files.
func TestStartRefused(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	e2e.Must(t, err)
	t.Cleanup(func() { _ = taken.Close() })
	_, port, _ := net.SplitHostPort(taken.Addr().String())
	for name, c := range map[string]struct {
		args []string
		want string
		data bool // whether the failure occurs after the data has been created
	}{
		"a port in use":          {args: []string{"--port", port}, want: "listen for clients on 127.0.0.1:" + port + ".*address already in use"},
		"an address that's gone": {args: []string{"--bind", "192.0.2.1"}, want: "listen for clients on 192.0.2.1:.*cannot assign requested address"},
		"a socket too deep":      {args: []string{"--quorate-operator-socket", "/" + strings.Repeat("x", 107)}, want: "x: the path is 108 bytes long, but the limit for a socket is 107"},
		"no file of users":       {args: []string{"--aclfile", "none.acl"}, want: "none.acl': No such file or directory"},
		"no such group":          {args: []string{"--unixsocket", "s", "--unixsocketgroup", "no-such-group"}, want: "unixsocketgroup: group: unknown group no-such-group"},
		"a page without a port":  {args: []string{"--quorate-metrics-port", port}, want: "metrics page: .*address already in use", data: true},
	} {
		dir := t.TempDir()
		binary, args := startArgs(t, dir, append([]string{"--pidfile", "x.pid", "--save", ""}, c.args...)...)
		out, err := e2e.RunTool("", binary, args...)
		var exit *exec.ExitError
		if !errors.As(err, &exit) || exit.ExitCode() != 1 {
			t.Errorf("%s: %v", name, err)
		}
		if n := strings.Count(out, "cannot continue: "); n != 1 || !regexp.MustCompile(c.want).MatchString(out) || !c.data && strings.Count(out, "\n") != 1 {
			t.Errorf("%s: output\n%s", name, out)
		}
		left, err := os.ReadDir(dir)
		e2e.Must(t, err)
		for _, f := range left {
			if !c.data || f.Name() != "quorate-data" {
				t.Errorf("%s: %s is left", name, f.Name())
			}
		}
	}
}

// TestSecondOnDirectory checks that only one process can use a data directory. If the directory is
// not named explicitly, the second server gets its own.
func TestSecondOnDirectory(t *testing.T) {
	t.Parallel()
	addr, p := e2e.StartNode(t)
	e2e.AwaitConn(t, addr, nil, "PING")
	e2e.Text(t, addr, "SET", "k", "1")
	binary, args := startArgs(t, p.Dir())
	out, err := e2e.RunTool("", binary, append(args, "--quorate-data-dir", filepath.Join(p.Dir(), "quorate-data"))...)
	if want := "data directory " + filepath.Join(p.Dir(), "quorate-data") + " is in use by another process\n"; err == nil || strings.Count(out, "\n") != 1 || !strings.HasSuffix(out, want) {
		t.Errorf("%v, output\n%s", err, out)
	}
	e2e.Text(t, addr, "SET", "k", "2")
}

// TestFileModes checks that a node's files are private to its user, except those that are meant to
// be copied, which redis-server also makes readable.
func TestFileModes(t *testing.T) {
	t.Parallel()
	addr, p := e2e.StartNode(t, "--appendonly", "yes", "--pidfile", "x.pid", "--logfile", "x.log")
	e2e.AwaitConn(t, addr, nil, "PING")
	e2e.Text(t, addr, "SET", "k", "1")
	e2e.Text(t, addr, "SAVE")
	e2e.Compact(t, addr)
	shared := regexp.MustCompile(`^(dump\.rdb|appendonlydir(/.*)?|x\.pid)$`)
	seen := 0
	for _, stopped := range []bool{false, true} {
		if stopped {
			e2e.Must(t, p.Stop(e2e.Timeout))
		}
		e2e.Must(t, filepath.WalkDir(p.Dir(), func(path string, entry fs.DirEntry, err error) error {
			name, _ := filepath.Rel(p.Dir(), path)
			if os.IsNotExist(err) || name == "." || path == p.LogPath() {
				return nil // The harness created these.
			}
			if err != nil {
				return err
			}
			info, err := entry.Info()
			if os.IsNotExist(err) {
				return nil
			}
			e2e.Must(t, err)
			seen++
			forbidden := fs.FileMode(0o077)
			if shared.MatchString(name) {
				forbidden = 0o022
			} else if name == "x.log" {
				forbidden = 0o037 // groups such as adm read logs
			}
			if info.Mode().Perm()&forbidden != 0 {
				t.Errorf("%s has mode %v", name, info.Mode())
			}
			return nil
		}))
	}
	if seen < 20 {
		t.Errorf("only %d files were there", seen)
	}
}

// TestFilesOfSomebodyElse starts an unprivileged server in a directory that root has used. The
// error must name the inaccessible file and its owner.
func TestFilesOfSomebodyElse(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("only root can make files of somebody else")
	}
	dir, err := os.MkdirTemp("", "owner")
	e2e.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	binary, args := startArgs(t, dir)
	own := filepath.Join(dir, "program") // a copy that any user can run
	// Copy in a separate process. Otherwise the child of a parallel test could inherit the open
	// file, and a file that is open for writing cannot be executed.
	_, err = e2e.RunTool("", "cp", binary, own)
	e2e.Must(t, errors.Join(err, os.Chmod(own, 0o755)))
	const somebody = 54321
	data := filepath.Join(dir, "quorate-data")
	e2e.Must(t, os.Mkdir(data, 0o700))
	e2e.Must(t, os.Chown(data, somebody, somebody))
	e2e.Must(t, os.Chown(dir, somebody, somebody))
	file := filepath.Join(data, "node.json")
	e2e.Must(t, os.WriteFile(file, []byte("{}"), 0o600))
	cmd := exec.CommandContext(t.Context(), own, args...)
	cmd.WaitDelay = time.Second
	cmd.Dir, cmd.SysProcAttr = dir, &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: somebody, Gid: somebody}}
	out, err := cmd.CombinedOutput()
	if want := fmt.Sprintf("%s belongs to root, but the server runs as user %d: ", file, somebody); err == nil || !strings.Contains(string(out), want) {
		t.Errorf("%v, output\n%s", err, out)
	}
}
