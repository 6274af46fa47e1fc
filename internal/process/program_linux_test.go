package process

import (
	"os"
	"slices"
	"strings"
	"testing"
)

// TestUntouched: only what is in the program file as it is in memory can be given back.
func TestUntouched(t *testing.T) {
	const smaps = `00400000-00fe5000 r-xp 00000000 fe:00 1234    /opt/my dir/quorate
Rss:               11220 kB
Anonymous:             0 kB
VmFlags: rd ex mr mw me
00fe5000-01ca1000 r--p 00be5000 fe:00 1234    /opt/my dir/quorate
Anonymous:             8 kB
01ca1000-01d42000 rw-p 018a1000 fe:00 1234    /opt/my dir/quorate
Anonymous:             0 kB
01d42000-01d43000 r--p 00be5000 fe:00 1234    /opt/my dir/quorate
Anonymous:             0 kB
7f0000000000-7f0000001000 r--p 00000000 fe:00 77    /usr/lib/libc.so.6
Anonymous:             0 kB
7f0000002000-7f0000003000 r-xp 00000000 00:00 0
Anonymous:             0 kB
`
	want := []mapping{{0x400000, 0xfe5000}, {0x1d42000, 0x1d43000}}
	if got := cleanMappings(smaps, "/opt/my dir/quorate"); !slices.Equal(got, want) {
		t.Errorf("%x, want %x", got, want)
	}
}

// TestReturnProgram: the pages go, and the program runs on.
func TestReturnProgram(t *testing.T) {
	touched := func() string {
		status, err := os.ReadFile("/proc/self/status")
		if err != nil {
			t.Fatal(err)
		}
		var lines []string // of a program in a file system in memory the second one counts
		for _, name := range []string{"RssFile:", "RssShmem:"} {
			_, after, _ := strings.Cut(string(status), name)
			line, _, _ := strings.Cut(after, "\n")
			lines = append(lines, strings.TrimSpace(line))
		}
		return strings.Join(lines, " and ")
	}
	before := touched()
	returnProgram()
	t.Logf("pages of files: %s, then %s", before, touched())
	if touched() == before {
		t.Errorf("the process has %s of files in memory, as before", before)
	}
}
