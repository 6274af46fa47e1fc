package ticks

import (
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// An idle Go process waits in epoll_wait, whose timeout is in whole milliseconds, so a timer of
// 200 µs fires after one millisecond. An expiring timerfd ends that wait, and the runtime then runs
// the timers that are due. Nothing needs to read the descriptor. Sleeping in a system call instead
// would block a thread, and could not be part of a select.

// alarm is a timerfd that the runtime polls.
type alarm struct {
	fd   int
	file *os.File // Keeps fd open and registered.
}

// alarms are used in turn. A timer whose alarm is reused early has only the usual precision.
var alarms = sync.OnceValue(func() (all []alarm) {
	for range 8 {
		if fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC); err == nil {
			all = append(all, alarm{fd, os.NewFile(uintptr(fd), "timerfd")})
		}
	}
	return all
})

var nextAlarm atomic.Uint32

// PreciseTimer is like time.NewTimer, for durations of about a millisecond or less.
func PreciseTimer(d time.Duration) *time.Timer {
	timer := time.NewTimer(d)
	if all := alarms(); len(all) > 0 {
		a := all[nextAlarm.Add(1)%uint32(len(all))]
		// After an error, the timer is merely late.
		_ = unix.TimerfdSettime(a.fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(d))}, nil)
	}
	return timer
}
