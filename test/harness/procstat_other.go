//go:build !linux

package harness

import (
	"errors"
	"time"
)

var errNoProc = errors.New("figures of other processes need Linux's /proc")

// CPUTime is only available on Linux.
func CPUTime([]int) (time.Duration, error) { return 0, errNoProc }

// ResidentBytes is only available on Linux.
func ResidentBytes([]int) (int64, error) { return 0, errNoProc }

// PeakBytes is only available on Linux.
func PeakBytes([]int) (int64, error) { return 0, errNoProc }

// Wakeups returns how often the processes have slept; here it can't know.
func Wakeups([]int) (int64, error) { return 0, errNoProc }

// RunTime is only available on Linux.
func RunTime(int) (time.Duration, error) { return 0, errNoProc }

// WrittenBytes is only available on Linux.
func WrittenBytes(int) (int64, error) { return 0, errNoProc }
