package figures

import (
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/manager/host"
	"github.com/quorate/quorate/manager/place"
	"github.com/quorate/quorate/manager/state"
)

// This file measures the machine itself, for the statistics API, Prometheus and alerts. Each sample
// is a row of values, indexed by the constants in columns.go. CPU usage is the difference between
// two readings of the kernel's cumulative times.

// meter measures this machine.
type meter struct {
	dir    string // the manager's directory
	before [7]float64
	at     time.Time
}

func newMeter(dir string) meter { return meter{dir: dir, before: processors(), at: time.Now()} }

// sample measures the machine's CPU, memory and disks, and adds the totals of the given shards.
func (m *meter) sample(s *state.State, id int, shards []row) row {
	now := time.Now()
	r := row{start: second(now), values: make([]float64, len(machineKind.columns))}
	v := r.values
	v[machines] = 1
	r.seconds = min(now.Sub(m.at).Seconds(), float64(Rings[1].Seconds))
	times, sum := processors(), 0.0
	for i, t := range times {
		v[busyUser+i] = max(0, t-m.before[i])
		sum += v[busyUser+i]
	}
	for i := range times {
		v[busyUser+i] /= max(sum, 1)
	}
	m.before, m.at = times, now
	v[diskSize], v[diskFree], v[diskAvailable] = disk(m.dir)
	v[tempSize], v[tempFree], v[tempAvailable] = disk(os.TempDir())
	for _, shard := range shards {
		d := shard.values
		v[machineClients] += d[clients]
		v[machineCommands] += d[reads] + d[writes] + d[others]
		v[machineTime] += d[readTime] + d[writeTime] + d[otherTime]
		v[machineReceived] += d[received]
		v[machineSent] += d[sent]
		v[machineResident] += d[resident]
		v[rewrites] += d[rewriting]
	}
	v[memory], v[freeMemory] = float64(host.Memory()), float64(host.FreeMemory())
	v[usableMemory] = v[freeMemory]
	if at := s.Machines[id]; at != nil {
		v[usableMemory] = max(0, min(v[freeMemory], float64(at.Memory)-v[machineResident]))
		v[reservable] = float64(max(0, place.Free(s, id)))
	}
	return r
}

// DiskSize returns the size in bytes of the file system that contains dir, or 0 if it is unknown.
func DiskSize(dir string) int64 {
	size, _, _ := disk(dir)
	return int64(size)
}

// disk returns the size of the file system that contains dir, its free bytes, and the bytes
// available to unprivileged users. All are 0 after an error.
func disk(dir string) (size, free, available float64) {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil {
		return 0, 0, 0
	}
	return diskBytes(float64(st.Bsize), float64(st.Blocks), float64(st.Bfree), float64(st.Bavail))
}

// diskBytes converts block counts to bytes. The size excludes the blocks reserved for root, so that
// the utilization matches that of df.
func diskBytes(block, all, unused, left float64) (size, free, available float64) {
	return block * (all - unused + left), block * unused, block * left
}
