package operations

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
)

// flockCases are conversations with an interactive shell, in which $L is the wrapper. Each has the
// content of the script ./job, and then alternately what is typed and what must appear.
var flockCases = map[string][]string{
	"exit status":      {`exit 3`, "$L ./job\n", "[3]"},
	"program killed":   {`kill -TERM $$`, "$L ./job\n", "[143]"},
	"arguments":        {`printf %s, "$@" | od -An -tx1`, "$L ./job '' $'\\xff\\n'\n", "2c ff 0a 2c"},
	"descriptors":      {`cat <&3; cat <&4`, "$L ./job 3<<<a 4<<<b\n", "a\nb\n[0]"},
	"prompt":           {prompting, "$L ./job\n", "ready", "a\n", "got a\n[0]"},
	"prompt of child":  {prompting, "$L timeout --foreground 999 ./job\n", "ready", "a\n", "got a\n[0]"},
	"terminal modes":   {`trap '' TTIN TTOU; stty -echo; ` + prompting, "$L ./job\n", "ready", "a\n", "got a\n[0]"},
	"new session":      {prompting + "; exit 3", "echo a | $L setsid ./job\n", "got a\n[3]"},
	"filter of output": {`exec > >(sleep 0.2; wc -l); seq 999`, "$L bash job | cat\n", "999\n[0]"},
	"daemon":           {`mkfifo in; setsid -f timeout 60 cat in`, "$L ./job\n", "[0]", "echo alive >in\n", "alive"},
	"pager": {`read x; echo; exec yes`,
		"echo ready; $L ./job | (read x; echo pager; head -1 /dev/tty)\n", "ready", "a\n", "pager", "b\n", "b\n[0]"},
	"Ctrl-C stops bash": {`exec cat`, "bash -c '$L ./job; exit 0'\n", "", "a\n", "a\n", "\x03", "[130]"},
	"Ctrl-C stops sh":   {`exec cat`, "sh -c '$L ./job; exit 0'\n", "", "a\n", "a\n", "\x03", "[130]"},
	"Ctrl-C handled":    {`trap 'exit 1' INT; cat`, "bash -c '$L ./job; exit 0'\n", "", "a\n", "a\n", "\x03", "[130]"},
	"Ctrl-C once":       {cleaning, "$L ./job\n", "", "a\n", "a\n", "\x03", "cleanup 0"},
	"Ctrl-backslash":    {`exec cat`, "ulimit -c 0; $L ./job\n", "", "a\n", "a\n", "\x1c", "[131]"},
	"kill job once":     {cleaning, "(echo a; exec sleep 999) | $L ./job &\n", "a\n", "kill %1\n", "cleanup 0"},
	// The program's pending read can take one more byte, hence the space before fg.
	"Ctrl-Z":          {prompting, "$L ./job\n", "ready", "\x1a", "[148]", " fg\n", "./job", "a\n", "got a\n[0]"},
	"background read": {prompting, "set -b; $L ./job &\n", "Stopped", "fg\n", "", "a\n", "got a\n[0]"},
	"ignored signals": {`kill -HUP 0; kill -INT 0; exit 3`, "(trap '' HUP INT; $L ./job)\n", "[3]"},
}

const (
	prompting = `echo ready; read x; echo got $x`
	// A second signal would interrupt the cleanup.
	cleaning = `trap 'trap - INT TERM; sleep 0.3; echo cleanup $?; exit' INT TERM; cat`
)

// TestLockLikeFlock runs the same cases in a terminal under flock and under "quorate lock".
func TestLockLikeFlock(t *testing.T) {
	t.Parallel()
	addr := e2e.StartStandalone(t).Addr(0)
	binary, err := harness.Binary()
	e2e.Must(t, err)
	for name, steps := range flockCases {
		key := strings.ReplaceAll(name, " ", "-")
		for tool, wrapper := range map[string]string{
			"flock":   "flock " + key,
			"quorate": fmt.Sprintf("%s lock %s --ttl 10m --server %s --", binary, key, addr),
		} {
			t.Run(name+"/"+tool, func(t *testing.T) {
				keyboard, screen := startShell(t, wrapper, steps[0])
				seen := 0
				for i, step := range append([]string{"[0]"}, steps[1:]...) {
					if i%2 == 1 {
						fmt.Fprint(keyboard, step)
						continue
					}
					poll.NoError(t, e2e.Timeout, "the output appears", func() error {
						before, _, found := strings.Cut(screen.String()[seen:], step)
						if !found {
							return fmt.Errorf("no %q after byte %d of %q", step, seen, screen)
						}
						seen += len(before) + len(step)
						return nil
					})
				}
				poll.True(t, e2e.Timeout, "the lease is released", func() bool {
					return e2e.Text(t, addr, "TYPE", key) == "none"
				})
			})
		}
	}
}

// startShell starts bash in a new terminal without echo. Its prompt is the last exit status.
func startShell(t *testing.T, wrapper, job string) (keyboard io.Writer, screen *e2e.Output) {
	t.Helper()
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	e2e.Must(t, err)
	master := os.NewFile(uintptr(fd), "terminal")
	e2e.Must(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	e2e.Must(t, err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	e2e.Must(t, err)
	defer tty.Close()

	// The shell writes the script, because a fork of this process could keep it open for writing.
	shell := exec.Command("env", "--default-signal", "sh", "-c", `printf '%s\n' "$0" >job; chmod +x job
		stty -echo -onlcr noflsh; PS1='[$?]' exec bash --norc --noediting +o history -i`, job)
	shell.Dir, shell.Stdin, shell.Stdout, shell.Stderr = t.TempDir(), tty, tty, tty
	shell.Env = append(os.Environ(), "L="+wrapper, "LC_ALL=C", "HISTFILE=")
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	e2e.Must(t, shell.Start())
	screen = &e2e.Output{}
	go func() { _, _ = io.Copy(screen, master) }() // Ends when the terminal is closed.
	t.Cleanup(func() {
		master.Close()
		_ = shell.Process.Kill() // The hangup may have ended it.
		_ = shell.Wait()
	})
	return master, screen
}

// TestLockFindsDescendants checks that no orphan in another session outlives an interrupted run.
func TestLockFindsDescendants(t *testing.T) {
	t.Parallel()
	addr := e2e.StartStandalone(t).Addr(0)
	start := func(args string) (l *lockRun, watchdog, orphan int) {
		l = startLock(t, addr, args, `echo $PPID; setsid -f sh -c 'echo $$; exec sleep 999'; read x; kill $$`)
		watchdog, orphan = int(l.number()), int(l.number())
		poll.True(t, e2e.Timeout, "the watchdog leaves the group", func() bool {
			group, _ := syscall.Getpgid(watchdog)
			return group == watchdog
		})
		return l, watchdog, orphan
	}
	l, _, orphan := start("exited --grace 100ms")
	fmt.Fprintln(l.in)
	l.expectExit(143, fmt.Sprintf("(%d), still running 100ms after the program exited", orphan))

	l = startLock(t, addr, "handled --grace 100ms", `trap 'exit 1' TERM; setsid sh -c 'echo $$; exec sleep 999' & wait`)
	l.number()
	e2e.Must(t, l.Process.Signal(syscall.SIGTERM))
	l.expectExit(1, "still running")

	l, _, _ = start("job-killed")
	e2e.Must(t, syscall.Kill(-l.Process.Pid, syscall.SIGKILL))
	l.expectExit(-1, "")

	l, watchdog, _ := start("watchdog-killed")
	e2e.Must(t, syscall.Kill(watchdog, syscall.SIGKILL))
	l.expectExit(76, "quorate lock: the watchdog")

	l, _, orphan = start("job-suspended --ttl 2s")
	e2e.Must(t, syscall.Kill(-l.Process.Pid, syscall.SIGSTOP))
	poll.True(t, e2e.Timeout, "the orphan is killed", func() bool { return syscall.Kill(orphan, 0) != nil })
	e2e.Must(t, syscall.Kill(-l.Process.Pid, syscall.SIGCONT))
	l.expectExit(76, "was not renewed in time")
}
