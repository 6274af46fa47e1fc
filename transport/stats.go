package transport

import (
	"maps"
	"sync"
	"sync/atomic"
)

// Stats are the counters of INFO's clients, stats and errorstats sections.
type Stats struct {
	Connected        int   // without the operator's and the links of other regions
	Paused           int64 // waiting because of CLIENT PAUSE
	Blocked          int64 // wait in a blocking command
	Timed            int64 // those of them that don't wait for ever
	Monitors         int   // have sent MONITOR
	TotalConnections int64
	Rejected         int64 // because of maxclients or protected mode
	Limited          int64 // closed because of a limit on their buffers or an unread reply
	OverInput        int64 // of them for what they have sent
	OverOutput       int64 // of them for what they haven't read
	Evicted          int64 // closed because of maxmemory-clients
	Commands         int64
	InputBytes       int64 // received
	OutputBytes      int64 // sent
	ReplicaBytes     int64 // of them to replicas that follow by SYNC
	Reads, Writes    int64 // system calls for them
	InputBuffers     int64 // held now, with MULTI queues, watched keys and subscriptions
	OutputBuffers    int64 // waiting for clients to read
	ErrorReplies     int64
	Errors           map[string]int64 // by the first word of the error reply
	PubSub           struct{ Channels, Patterns, ShardChannels, Clients int }
	Tracking         struct{ Clients, Keys, Items, Prefixes int }
}

// limit is why a client was closed that had done nothing wrong.
type limit uint8

const (
	overInput limit = iota
	overOutput
	noDescriptor
	overClientMemory
	limits
)

type counters struct {
	connections, rejected     atomic.Int64
	limited                   [limits]atomic.Int64
	commands, input, output   atomic.Int64
	reads, writes, toReplicas atomic.Int64
	failed                    atomic.Int64

	mu     sync.Mutex
	errors map[string]int64 // guarded by mu
}

// maxErrorCodes bounds errorstats; scripts can make codes up.
const maxErrorCodes = 128

func (c *counters) countError(code string) {
	c.failed.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.errors == nil {
		c.errors = map[string]int64{}
	}
	if _, known := c.errors[code]; known || len(c.errors) < maxErrorCodes {
		c.errors[code]++
	}
}

// Stats returns the counters.
func (s *Server) Stats() Stats {
	c := &s.stats
	c.mu.Lock()
	codes := maps.Clone(c.errors)
	c.mu.Unlock()
	st := Stats{
		Connected: s.sessions.users(), Paused: s.paused.Load(), Blocked: s.blocked.Load(), Timed: s.timed.Load(), Monitors: int(s.monitors.n.Load()), TotalConnections: c.connections.Load(), Rejected: c.rejected.Load(),
		OverInput: c.limited[overInput].Load(), OverOutput: c.limited[overOutput].Load(), Commands: c.commands.Load(), InputBytes: c.input.Load(), OutputBytes: c.output.Load(),
		ReplicaBytes: c.toReplicas.Load(), Reads: c.reads.Load(), Writes: c.writes.Load(),
		InputBuffers: s.inputBytes.Load() + s.queuedBytes.Load() + s.memory.state.Load(), Evicted: c.limited[overClientMemory].Load(), ErrorReplies: c.failed.Load(), Errors: codes,
	}
	st.Limited = st.OverInput + st.OverOutput + c.limited[noDescriptor].Load()
	st.PubSub.Channels, st.PubSub.Patterns, st.PubSub.ShardChannels = s.hub.size(channels), s.hub.size(patterns), s.hub.size(shardChannels)
	for _, session := range s.sessions.all() {
		st.OutputBuffers += session.out.queue.unsent.Load()
		if session.subs.any() && !session.auth.operator {
			st.PubSub.Clients++
		}
	}
	st.Tracking.Clients = int(s.tracker.clients.Load())
	st.Tracking.Keys, st.Tracking.Items, st.Tracking.Prefixes = s.tracker.figures()
	return st
}

// LargestBuffers returns how large the largest input buffer of a client is, and
// how much the client that is most behind has not read.
func (s *Server) LargestBuffers() (input, output int64) {
	for _, c := range s.sessions.all() {
		if c.auth.operator {
			continue
		}
		c.mu.Lock()
		input = max(input, int64(c.info.qbuf+c.info.qbufFree))
		c.mu.Unlock()
		output = max(output, c.out.queue.unsent.Load())
	}
	return input, output
}

// ResetStats sets the counters of CONFIG RESETSTAT to zero.
func (s *Server) ResetStats() {
	c := &s.stats
	for _, n := range []*atomic.Int64{&c.connections, &c.rejected, &c.commands, &c.input, &c.output, &c.failed, &c.reads, &c.writes, &c.toReplicas} {
		n.Store(0)
	}
	for i := range c.limited {
		c.limited[i].Store(0)
	}
	s.users.Log.ResetCounts()
	c.mu.Lock()
	c.errors = nil
	c.mu.Unlock()
	s.feeds.mu.Lock()
	s.feeds.synced = 0
	s.feeds.mu.Unlock()
}
