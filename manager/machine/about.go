package machine

import (
	"crypto/sha256"
	"encoding/hex"
	"runtime"

	"github.com/quorate/quorate/manager/figures"
	"github.com/quorate/quorate/manager/host"
)

// About describes this machine, whether it is in a cluster or not.
type About struct {
	Version, System, SystemVersion, Dir string
	Memory, Disk, Up                    int64
	Addresses                           []Address
}

// Address is one IP address of this machine.
type Address struct {
	Address string `json:"address"`
	Format  string `json:"format"`
	Private bool   `json:"private"`
}

// About describes this machine.
func (m *Manager) About() About {
	a := About{Version: m.opt.Version, System: runtime.GOOS, SystemVersion: host.OwnPlatform().Version, Dir: m.opt.Dir, Memory: m.memory(), Up: int64(m.host.Up().Seconds()), Addresses: []Address{}}
	a.Disk = figures.DiskSize(a.Dir)
	for _, ip := range addresses() {
		if ip.IsLoopback() || ip.IsLinkLocalUnicast() {
			continue
		}
		format := "ipv6"
		if ip.To4() != nil {
			format = "ipv4"
		}
		a.Addresses = append(a.Addresses, Address{Address: ip.String(), Format: format, Private: ip.IsPrivate()})
	}
	return a
}

// HashPassword hashes a database user's password as the server does.
func HashPassword(password string) string {
	sum := sha256.Sum256([]byte(password))
	return hex.EncodeToString(sum[:])
}

// Report is the status that a machine reports about itself.
type Report = host.Report
