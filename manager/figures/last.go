package figures

import (
	"time"

	"github.com/quorate/quorate/manager/state"
)

// Last is how all machines and databases of the cluster were when they were last measured. Each machine knows it without asking anybody, and it is
// some seconds old. Nobody changes it.
type Last struct {
	Machines  map[int]*Machine  // by their numbers. One that was never heard of is missing
	Databases map[int]*Database // likewise
}

// Machine is how a machine is, with all that runs there.
type Machine struct {
	// Measured is when it said so, by the clock of the machine that was told. One that is away keeps its last figures: compare this.
	Measured time.Time
	// CPUBusy is which part of all processors is in use, from 0 to 1. Waiting for disks isn't use.
	CPUBusy          float64
	MemoryBytes      int64 // that it has
	MemoryFreeBytes  int64 // that programs could still get
	DiskBytes        int64 // of the disk with the manager's directory
	DiskFreeBytes    int64 // of it, that are left for the manager's user
	TempBytes        int64 // of the disk with temporary files
	TempFreeBytes    int64
	ReceivedPerSec   float64 // bytes from clients of databases
	SentPerSec       float64 // bytes to them
	Clients          int     // connections of databases' clients
	CommandsPerSec   float64
	WaitingForDisk   float64 // part of the time in which a processor had nothing to do but to wait for a disk, from 0 to 1
	ProgramsMemBytes int64   // resident memory of the databases' servers there
}

// Database is how a database is, all its members together.
type Database struct {
	// Measured is when the oldest of its members' figures came. What a member that is away had last still counts, but no traffic.
	Measured time.Time
	// DataBytes is what its memory limit applies to: (*state.Wanted).Memory.
	DataBytes      int64
	Keys           int64
	Clients        int // connections
	CommandsPerSec float64
	// Latency is the average time from the arrival of a command to its answer; 0: there was no command.
	Latency        time.Duration
	ReadLatency    time.Duration
	WriteLatency   time.Duration
	ReceivedPerSec float64 // bytes from clients
	SentPerSec     float64 // bytes to them
	EvictedPerSec  float64 // keys deleted for want of memory
	RejectedPerSec float64 // connections refused, as there were too many
	// CaptureBacklogBytes is the largest backlog of one capture in one shard. It covers only the
	// machines that still report, so it is current even if Measured is old.
	CaptureBacklogBytes int64
}

// Last returns how machines and databases were lately. It asks nobody.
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

// measured returns when the oldest figures of a database's members came.
func (all snapshot) measured(d *state.Database) (at time.Time) {
	for _, member := range d.Members {
		if one := all[member.Machine]; one != nil && (at.IsZero() || one.at.Before(at)) {
			at = one.at
		}
	}
	return at
}

// typed returns the figures of a machine with their units.
func (o *known) typed() *Machine {
	v := o.machine.values
	return &Machine{Measured: o.at, CPUBusy: v[busyUser] + v[busyNice] + v[busySystem] + v[busyIRQ], WaitingForDisk: v[waiting], MemoryBytes: int64(v[memory]),
		MemoryFreeBytes: int64(v[freeMemory]), DiskBytes: int64(v[diskSize]), DiskFreeBytes: int64(v[diskAvailable]), TempBytes: int64(v[tempSize]), TempFreeBytes: int64(v[tempAvailable]),
		ReceivedPerSec: v[machineReceived], SentPerSec: v[machineSent], Clients: int(v[machineClients]), CommandsPerSec: v[machineCommands], ProgramsMemBytes: int64(v[machineResident])}
}

// typed returns the figures of a database with their units.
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
