package tool

import (
	"os"
	"strconv"
	"strings"
	"unsafe"
)

// hide overwrites command-line arguments that contain passwords, so that ps and /proc no longer
// show them. The texts must be substrings of os.Args. Copies are ignored, as are all errors.
func hide(texts []string) {
	// The strings in os.Args point into the memory that /proc/PID/cmdline shows. Other strings may
	// be read-only, so each text is checked against arg_start and arg_end.
	stat, err := os.ReadFile("/proc/self/stat")
	if err != nil {
		return
	}
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	const start, end = 48 - 3, 49 - 3 // proc(5) counts from 1, and two fields are cut off
	if len(fields) <= end {
		return
	}
	from, err1 := strconv.ParseUint(fields[start], 10, 64)
	to, err2 := strconv.ParseUint(fields[end], 10, 64)
	if err1 != nil || err2 != nil {
		return
	}
	for _, text := range texts {
		at := uint64(uintptr(unsafe.Pointer(unsafe.StringData(text))))
		if text == "" || at < from || at+uint64(len(text)) > to {
			continue
		}
		memory := unsafe.Slice(unsafe.StringData(text), len(text))
		for i := range memory {
			memory[i] = 'x'
		}
	}
}
