package harness

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

// clockTick is the unit of utime and stime in /proc/PID/stat: USER_HZ, 100 on
// every architecture Go supports on Linux.
const clockTick = 10 * time.Millisecond

// CPUTime returns the processor time (user and system) that the processes have
// used since they started. Resolution: 10 ms each.
func CPUTime(pids []int) (time.Duration, error) {
	var total time.Duration
	for _, pid := range pids {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil {
			return 0, err
		}
		// The command name, second field, may hold spaces; it ends at the last ')'.
		// utime and stime are fields 14 and 15 (man 5 proc).
		fields := bytes.Fields(text[bytes.LastIndexByte(text, ')')+1:])
		for _, f := range fields[11:13] {
			n, err := strconv.ParseInt(string(f), 10, 64)
			if err != nil {
				return 0, fmt.Errorf("/proc/%d/stat: %w", pid, err)
			}
			total += time.Duration(n) * clockTick
		}
	}
	return total, nil
}

// ResidentBytes returns the resident memory of the processes, summed.
func ResidentBytes(pids []int) (int64, error) {
	var total int64
	for _, pid := range pids {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
		if err != nil {
			return 0, err
		}
		n, err := strconv.ParseInt(string(bytes.Fields(text)[1]), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("/proc/%d/statm: %w", pid, err)
		}
		total += n * int64(os.Getpagesize())
	}
	return total, nil
}

// PeakBytes returns the largest resident memory that each process has had, summed.
func PeakBytes(pids []int) (int64, error) {
	var total int64
	for _, pid := range pids {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if err != nil {
			return 0, err
		}
		_, rest, found := bytes.Cut(text, []byte("VmHWM:"))
		fields := bytes.Fields(rest)
		if !found || len(fields) == 0 {
			return 0, fmt.Errorf("/proc/%d/status has no VmHWM", pid)
		}
		kb, err := strconv.ParseInt(string(fields[0]), 10, 64)
		if err != nil {
			return 0, fmt.Errorf("/proc/%d/status: %w", pid, err)
		}
		total += kb << 10
	}
	return total, nil
}

// Wakeups returns how often the threads of the processes have slept since they started, summed over those that live: each time
// they were woken up again.
func Wakeups(pids []int) (total int64, err error) {
	for _, pid := range pids {
		threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", pid))
		if err != nil {
			return 0, err
		}
		if threads == nil {
			return 0, fmt.Errorf("there is no process %d", pid)
		}
		for _, path := range threads {
			text, err := os.ReadFile(path)
			if err != nil {
				continue // the thread has ended
			}
			_, rest, _ := bytes.Cut(text, []byte("\nvoluntary_ctxt_switches:"))
			line, _, _ := bytes.Cut(rest, []byte("\n"))
			n, err := strconv.ParseInt(string(bytes.TrimSpace(line)), 10, 64)
			if err != nil {
				return 0, fmt.Errorf("%s: %w", path, err)
			}
			total += n
		}
	}
	return total, nil
}

// RunTime is CPUTime for one process and to the nanosecond, summed over the threads that live.
func RunTime(pid int) (total time.Duration, err error) {
	threads, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/schedstat", pid))
	if err != nil || threads == nil {
		return CPUTime([]int{pid})
	}
	for _, path := range threads {
		var ns int64
		if text, err := os.ReadFile(path); err == nil { // else the thread has ended
			if _, err := fmt.Sscan(string(text), &ns); err != nil {
				return 0, fmt.Errorf("%s: %w", path, err)
			}
		}
		total += time.Duration(ns)
	}
	return total, nil
}

// WrittenBytes returns how many bytes a process has written since it started, to files and sockets.
func WrittenBytes(pid int) (n int64, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := bytes.Cut(text, []byte("wchar:"))
	_, err = fmt.Sscan(string(rest), &n)
	return n, err
}
