package admin

import (
	"fmt"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport"
)

// memoryFigures are what the data on this node take, by the machines' own
// accounts: estimates that replicas agree on.
type memoryFigures struct {
	used    uint64
	startup uint64 // of used, what groups without data take as well
	peak    uint64 // the largest used that was seen here
	keys    int

	// A group that the node leads has all that were sent to the node; SCRIPT LOAD
	// and FUNCTION LOAD go to every one of them. So it is the largest number that
	// is the node's, not the sum.
	scripts, scriptBytes            int
	libraries, functions, codeBytes int
}

// UsedMemory returns what INFO shows as used_memory.
func (a *Admin) UsedMemory() int64 { return int64(a.memory().used) }

// memory returns the figures of all replicas on this node, whoever leads them: what maxmemory limits.
func (a *Admin) memory() (f memoryFigures) {
	for _, g := range a.Node.Groups() {
		f.add(g)
	}
	idle := uint64(a.Node.Memory.Uncounted())
	f.used, f.startup = f.used-min(idle, f.used), f.startup-min(idle, f.startup)
	for {
		f.peak = peakBytes.Load()
		if f.peak >= f.used || peakBytes.CompareAndSwap(f.peak, f.used) {
			f.peak = max(f.peak, f.used)
			return f
		}
	}
}

func (f *memoryFigures) add(g *store.Group) {
	g.View(func(m *fsm.Machine) {
		f.used += uint64(m.Used())
		f.startup += fsm.StartupMemory
		f.keys += m.Keyspace().Len()
		scripts, scriptBytes := m.Scripting.Scripts()
		f.scripts, f.scriptBytes = max(f.scripts, scripts), max(f.scriptBytes, scriptBytes)
		libraries, functions := m.Scripting.Functions()
		f.libraries, f.functions = max(f.libraries, libraries), max(f.functions, functions)
		f.codeBytes = max(f.codeBytes, m.Scripting.FunctionBytes())
	})
}

// infoMemory is the section Memory. The fields that are named as in Redis 7.0
// are about data; what the process takes besides, the log's cache and the garbage
// that waits for its collector, is in used_memory_rss and in go_*.
func infoMemory(a *Admin, s *transport.Session, f *fields) {
	a.catchUp(time.Second)
	m := a.allocator()
	d := a.memory()
	rss := residentBytes()
	cfg := a.Config.Current()
	buffers := s.Server().Stats()
	data := d.used - d.startup
	f.add("used_memory", d.used)
	f.add("used_memory_human", human(d.used))
	f.add("used_memory_rss", rss)
	f.add("used_memory_rss_human", human(rss))
	f.add("used_memory_peak", d.peak)
	f.add("used_memory_peak_human", human(d.peak))
	f.add("used_memory_peak_perc", percent(d.used, d.peak))
	f.add("used_memory_overhead", d.startup)
	f.add("used_memory_startup", d.startup)
	f.add("used_memory_dataset", data)
	f.add("used_memory_dataset_perc", percent(data, data))
	f.add("allocator_allocated", m.allocated)
	f.add("allocator_active", m.active)
	f.add("allocator_resident", m.resident)
	f.add("total_system_memory", headroom.MachineMemory())
	f.add("total_system_memory_human", human(headroom.MachineMemory()))
	// Interpreters come and go with the scripts that run: no memory is theirs.
	f.add("used_memory_lua", 0)
	f.add("used_memory_vm_eval", 0)
	f.add("used_memory_lua_human", human(0))
	f.add("used_memory_scripts_eval", d.scriptBytes)
	f.add("number_of_cached_scripts", d.scripts)
	f.add("number_of_functions", d.functions)
	f.add("number_of_libraries", d.libraries)
	f.add("used_memory_vm_functions", 0)
	f.add("used_memory_vm_total", 0)
	f.add("used_memory_vm_total_human", human(0))
	f.add("used_memory_functions", d.codeBytes)
	f.add("used_memory_scripts", d.scriptBytes+d.codeBytes)
	f.add("used_memory_scripts_human", human(uint64(d.scriptBytes+d.codeBytes)))
	limit := a.Node.Memory.MaxMemory(cfg.MaxMemory)
	f.add("maxmemory", limit)
	f.add("maxmemory_human", human(uint64(limit)))
	f.add("maxmemory_policy", cfg.MaxMemoryPolicy)
	f.ratio("allocator_frag", m.active, m.allocated)
	f.ratio("allocator_rss", m.resident, m.active)
	f.ratio("rss_overhead", rss, m.resident)
	f.add("mem_fragmentation_ratio", ratio(rss, d.used))
	f.add("mem_fragmentation_bytes", int64(rss)-int64(d.used))
	f.add("mem_not_counted_for_evict", 0)
	f.add("mem_replication_backlog", 0)
	f.add("mem_total_replication_buffers", 0)
	f.add("mem_clients_slaves", 0)
	f.add("mem_clients_normal", buffers.InputBuffers+buffers.OutputBuffers)
	f.add("mem_cluster_links", 0)
	f.add("mem_aof_buffer", a.AOF.Figures().Waiting)
	f.add("mem_allocator", "go")
	f.add("active_defrag_running", 0)
	f.add("lazyfree_pending_objects", 0)
	f.add("lazyfreed_objects", lazyFreed(a))
	processLimit, source := headroom.Limit()
	f.add("process_memory_limit", processLimit)             // the lowest memory limit of the process, in bytes
	f.add("process_memory_limit_source", string(source))    // where that limit comes from: machine, cgroup, ulimit or config
	f.add("process_memory_free", headroom.Left())           // bytes that the process can still allocate, including its reserve
	f.add("go_heap_alloc", m.heap.HeapAlloc)                // bytes allocated on the Go heap, including garbage
	f.add("go_heap_sys", m.heap.HeapSys)                    // bytes of address space reserved for the Go heap
	f.add("go_gc_runs", m.heap.NumGC)                       // garbage collections since startup
	f.add("go_gc_pause_total_us", m.heap.PauseTotalNs/1000) // total garbage collection pause time, in microseconds
}

// ratio adds how large a is in relation to b, and by how many bytes it is larger.
func (f *fields) ratio(name string, a, b uint64) {
	f.add(name+"_ratio", ratio(a, b))
	f.add(name+"_bytes", int64(a)-int64(b))
}

func ratio(a, b uint64) string { return fmt.Sprintf("%.2f", float64(a)/float64(max(b, 1))) }

func percent(a, b uint64) string {
	return fmt.Sprintf("%.2f%%", 100*float64(a)/float64(max(b, 1)))
}

// lazyFreed counts the values that Redis would have freed in the background.
func lazyFreed(a *Admin) (n int64) {
	for _, g := range a.Node.Groups() {
		g.View(func(m *fsm.Machine) { n += m.Stats.LazyFreed.Load() })
	}
	return n
}
