package figures

import (
	"time"

	"github.com/quorate/quorate/manager/state"
)

// Last holds the latest metrics of all machines and databases. It comes from a local cache, and is
// several seconds old. Callers must not modify it.
type Last struct {
	Machines  map[int]*Machine  // by ID; omits those that have never reported
	Databases map[int]*Database // likewise
}

// Machine holds the metrics of a machine, including the totals of its servers.
type Machine struct {
	// Measured is when the metrics were received, by the local clock. An unreachable machine keeps
	// its last metrics, so callers must check their age.
	Measured time.Time
	// CPUBusy is the utilization of all CPUs, from 0 to 1, excluding I/O wait.
	CPUBusy          float64
	MemoryBytes      int64 // total
	MemoryFreeBytes  int64 // available to any process
	DiskBytes        int64 // size of the file system with the manager's directory
	DiskFreeBytes    int64 // available to the manager's user
	TempBytes        int64 // size of the file system with the temporary directory
	TempFreeBytes    int64
	ReceivedPerSec   float64 // bytes from clients of databases
	SentPerSec       float64 // bytes to them
	Clients          int     // connections of databases' clients
	CommandsPerSec   float64
	WaitingForDisk   float64 // fraction of CPU time in I/O wait, from 0 to 1
	ProgramsMemBytes int64   // resident memory of the databases' servers
}

// Database holds the metrics of a database, aggregated over its members.
type Database struct {
	// Measured is when the oldest of the members' metrics were received. An unreachable member
	// contributes its last data size, but no traffic.
	Measured time.Time
	// DataBytes is what its memory limit applies to: (*state.Wanted).Memory.
	DataBytes      int64
	Keys           int64
	Clients        int // connections
	CommandsPerSec float64
	// Latency is the mean time from a command's arrival to its reply, or 0 without commands.
	Latency        time.Duration
	ReadLatency    time.Duration
	WriteLatency   time.Duration
	ReceivedPerSec float64 // bytes from clients
	SentPerSec     float64 // bytes to them
	EvictedPerSec  float64 // keys
	RejectedPerSec float64 // connections refused because of maxclients
	// CaptureBacklogBytes is the largest backlog of one capture in one shard. It covers only the
	// machines that still report, so it is current even if Measured is old.
	CaptureBacklogBytes int64
}

// Last returns the latest cached metrics, without any network request.
func (k *Keeper) Last() *Last {
	all := k.latest()
	last := &Last{Machines: map[int]*Machine{}, Databases: map[int]*Database{}}
	for id, one := range all {
		last.Machines[id] = one.typed()
	}
	s := k.Cluster.State()
	for _, id := range s.DatabaseIDs() {
		if r, ok := all.database(s.Databases[id], 0); ok {
			last.Databases[id] = r.typed(all.measured(s.Databases[id]))
		}
	}
	return last
}

// measured returns when the oldest metrics of a database's members were received.
func (all snapshot) measured(d *state.Database) (at time.Time) {
	for _, member := range d.Members {
		if one := all[member.Machine]; one != nil && (at.IsZero() || one.at.Before(at)) {
			at = one.at
		}
	}
	return at
}

// typed converts a machine's row to a Machine.
func (o *machineSample) typed() *Machine {
	v := o.machine.values
	return &Machine{Measured: o.at, CPUBusy: v[busyUser] + v[busyNice] + v[busySystem] + v[busyIRQ], WaitingForDisk: v[waiting], MemoryBytes: int64(v[memory]),
		MemoryFreeBytes: int64(v[freeMemory]), DiskBytes: int64(v[diskSize]), DiskFreeBytes: int64(v[diskAvailable]), TempBytes: int64(v[tempSize]), TempFreeBytes: int64(v[tempAvailable]),
		ReceivedPerSec: v[machineReceived], SentPerSec: v[machineSent], Clients: int(v[machineClients]), CommandsPerSec: v[machineCommands], ProgramsMemBytes: int64(v[machineResident])}
}

// typed converts a database's row to a Database.
func (r row) typed(at time.Time) *Database {
	v := r.values
	took := func(us, n float64) time.Duration {
		if n == 0 {
			return 0
		}
		return time.Duration(us / n * float64(time.Microsecond))
	}
	all := v[reads] + v[writes] + v[others]
	return &Database{Measured: at, DataBytes: int64(v[data]), Keys: int64(v[keys]), Clients: int(v[clients]), CommandsPerSec: all,
		Latency: took(v[readTime]+v[writeTime]+v[otherTime], all), ReadLatency: took(v[readTime], v[reads]), WriteLatency: took(v[writeTime], v[writes]),
		ReceivedPerSec: v[received], SentPerSec: v[sent], EvictedPerSec: v[evicted], RejectedPerSec: v[refused], CaptureBacklogBytes: int64(v[captureBacklog])}
}
