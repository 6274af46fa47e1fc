package host

import (
	"strconv"

	"github.com/prometheus/procfs"
)

// process adds a process's virtual memory size and file descriptor usage from /proc to its INFO
// fields.
func process(pid int, info map[string]string) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return // the process has just exited
	}
	if st, err := p.Stat(); err == nil {
		info[VirtualMemory] = strconv.FormatUint(uint64(st.VirtualMemory()), 10)
	}
	if n, err := p.FileDescriptorsLen(); err == nil {
		info[OpenFiles] = strconv.Itoa(n)
	}
	if l, err := p.Limits(); err == nil {
		info[MostFiles] = strconv.FormatUint(l.OpenFiles, 10)
	}
}
