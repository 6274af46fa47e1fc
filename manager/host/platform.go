package host

import (
	"os"
	"runtime"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// Platform describes a machine's operating system and processor.
type Platform struct {
	System       string `json:"system"`       // such as linux
	Version      string `json:"version"`      // the distribution, or else the kernel's release
	Architecture string `json:"architecture"` // as uname reports it
}

// OwnPlatform returns the platform of this machine.
var OwnPlatform = sync.OnceValue(func() Platform {
	p := Platform{System: runtime.GOOS, Architecture: runtime.GOARCH}
	if name := new(unix.Utsname); unix.Uname(name) == nil {
		p.Version, p.Architecture = unix.ByteSliceToString(name.Release[:]), unix.ByteSliceToString(name.Machine[:])
	}
	release, _ := os.ReadFile("/etc/os-release") // not every system has it
	for line := range strings.Lines(string(release)) {
		if name, found := strings.CutPrefix(line, "PRETTY_NAME="); found {
			p.Version = strings.Trim(name, "\"'\n")
		}
	}
	return p
})
