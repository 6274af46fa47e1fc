//go:build hooks

package fault

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/panics"
)

var plan = sync.OnceValue(func() (p struct {
	action, point string
	n             int
}) {
	text := os.Getenv("QUORATE_FAULT")
	if text == "" {
		return p
	}
	first, last := strings.IndexByte(text, ':'), strings.LastIndexByte(text, ':')
	if first < 0 || first == last {
		panic("QUORATE_FAULT is ACTION:POINT:N")
	}
	p.action, p.point = text[:first], text[first+1:last]
	n, err := strconv.Atoi(text[last+1:])
	if err != nil || !slices.Contains(map[string][]string{"kill": slices.Concat(Points, StartPoints), "slow": Points, "error": Errors,
		"panic": {"client: in the parser", ClientCommand, PeerRequest}}[p.action], p.point) {
		panic("QUORATE_FAULT: no such fault: " + text)
	}
	p.n = n
	return p
})

var (
	mu   sync.Mutex
	seen = map[string]int{}
)

func reached(action, point string) bool {
	p := plan()
	if p.action != action || p.point != point {
		return false
	}
	mu.Lock()
	defer mu.Unlock()
	seen[point]++
	return seen[point] >= p.n
}

// Point is a place where the process can be ended.
func Point(name string) {
	if !slices.Contains(Points, name) && !slices.Contains(StartPoints, name) {
		panic("fault: unlisted point " + name)
	}
	if reached("slow", name) && !recovered() {
		time.Sleep(30 * time.Millisecond)
	}
	if reached("kill", name) {
		fmt.Fprintln(os.Stderr, "fault: killed at", name)
		_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
		select {}
	}
}

// Error returns what an operation fails with, or nil.
func Error(name string) error {
	if !slices.Contains(Errors, name) {
		panic("fault: unlisted operation " + name)
	}
	if reached("error", name) {
		return syscall.EIO
	}
	return nil
}

// Panic is a place where a request can be made to panic.
func Panic(name string, request []byte) {
	if plan().action == "panic" && bytes.Contains(request, []byte(PanicMarker)) && reached("panic", name) {
		panic(panics.Provoked(name))
	}
}

// SegmentBytes returns the size of the log's segments, given the ordinary one.
func SegmentBytes(n int64) int64 {
	if small, err := strconv.ParseInt(os.Getenv("QUORATE_FAULT_SEGMENT"), 10, 64); err == nil {
		return small
	}
	return n
}

var wrongBudget = os.Getenv("QUORATE_FAULT_BUDGET") != ""

// ScriptBudget returns the bytes that a script may hold, given the ordinary number.
func ScriptBudget(n int64) int64 {
	if wrongBudget {
		return 64 * n
	}
	return n
}

var clockFile = os.Getenv("QUORATE_FAULT_CLOCK")

// Clock returns the groups' wall clock in Unix ms, given the system's. The file is read each time, so that a test can move the clock of a
// running server.
func Clock(ms int64) int64 {
	if clockFile == "" {
		return ms
	}
	text, _ := os.ReadFile(clockFile) // until there is one the clock is right
	ahead, _ := strconv.ParseInt(string(text), 10, 64)
	return ms + ahead
}

// recovered reports whether the file that ends the action "slow" exists.
func recovered() bool {
	_, err := os.Stat(os.Getenv("QUORATE_FAULT_RECOVERED"))
	return err == nil
}
