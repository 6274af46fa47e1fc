package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net"
	"path/filepath"
	"strings"
)

// Settings is one consistent set of values of all directives. Units, defaults
// and the meaning of zero are in the tables (table*.go), next to each name.
//
// A Settings that Config.Current returned never changes: CONFIG SET publishes a
// new one. So it may be read by any number of goroutines without a lock, and
// must not be written to. Call Current again to see later values.
type Settings struct {
	Search SearchSettings

	// Where the server listens and what it writes.
	Port             int64
	Bind             []string // a leading "-" marks an address that may be missing; "*" and "::*" mean all
	UnixSocket       string   // see Path
	UnixSocketPerm   int64
	UnixSocketGroup  string
	ProtectedMode    bool
	TCPBacklog       int64
	TCPKeepAlive     int64 // seconds
	Timeout          int64 // seconds
	MaxClients       int64
	Databases        int64
	ClusterDatabases int64
	RequirePass      string
	Users            [][]string // what stands behind "user" in each line
	ACLFile          string     // see Path
	// RenamedCommands are pairs of a command and its new name, "" for none, in the order of the lines.
	RenamedCommands [][2]string
	ACLLogMaxLen    int64

	ACLPubSubDefault string // allchannels or resetchannels

	Dir        string // absolute
	LogFile    string // see Path
	LogLevel   string // debug, verbose, notice, warning or nothing
	LogFormat  string // legacy, logfmt or json; "" is legacy
	LogTimes   string // legacy, iso8601 or milliseconds; "" is legacy
	Daemonize  bool
	PidFile    string // see Path
	Supervised string // no, systemd, upstart or auto

	SyslogEnabled  bool
	SyslogIdent    string
	SyslogFacility string // user or local0 to local7

	// Cluster.
	ClusterEnabled     bool
	ClusterNodeTimeout int64 // milliseconds
	ClusterConfigFile  string
	// What is refused while a slot isn't served: see transport.Options.ClusterDown.
	ClusterFullCoverage        bool
	ClusterReadsWhenDown       bool
	ClusterReplicaMigration    bool
	ClusterShardPubSubWhenDown bool
	ClusterPort                int64 // see EffectivePeerPort
	Announce                   Announce

	// Links to clients and between nodes.
	TLS            TLS
	MasterAuth     string // the secret by which nodes prove that they belong together
	MasterUser     string
	ReplicaOf      string // "host port" of the server to follow; "": none
	BindSourceAddr string // that connections to other nodes come from; "": the system chooses

	LDAP    LDAP
	Archive Archive
	Region  Region

	// Durability.
	AppendFsync    string // always, everysec or no
	AppendOnly     bool
	AppendFilename string
	AppendDirName  string // see Path

	SkipUnsupported      bool
	AOFLoadTruncated     bool
	AOFRewritePercentage int64
	AOFRewriteMinSize    int64 // bytes

	Save           []SavePoint
	DBFilename     string
	RDBCompression bool
	RDBChecksum    bool
	RDBFormat      string // whom the form of RDB files is for: a server and its version, or oldest
	ReplicaModules string // The modules of Redis and Valkey replicas, separated by commas, or "none".

	StopWritesOnBgsaveError bool

	LatencyTracking    bool
	LatencyPercentiles []string // numbers from 0 to 100
	OOMScore           OOMScore

	// Limits on clients.
	ProtoMaxBulkLen         int64 // bytes
	ClientQueryBufferLimit  int64 // bytes
	ClientOutputBufferLimit [OutputClasses]OutputLimit
	SlowlogLogSlowerThan    int64 // microseconds
	SlowlogMaxLen           int64
	LogRequestsFrom         int64 // bytes
	LargeRequestsMaxLen     int64
	LogRepliesFrom          int64 // bytes
	LargeRepliesMaxLen      int64
	LatencyMonitorThreshold int64 // milliseconds
	LuaTimeLimit            int64 // milliseconds
	ScriptSteps             int64
	ScriptMemory            int64 // bytes
	OnceTTL                 int64 // seconds
	OnceMemory              int64 // bytes

	// Memory.
	MaxMemory         int64 // bytes
	MaxMemoryClients  int64 // bytes, or a percentage of MaxMemory if it is negative
	MemoryLimit       int64 // bytes, for the whole process
	MaxMemoryPolicy   string
	MaxMemorySamples  int64
	MaxMemoryTenacity int64 // 0 to 100

	MinReplicasToWrite int64
	MinReplicasMaxLag  int64 // seconds
	LFULogFactor       int64
	LFUDecayTime       int64 // minutes

	// What clients get about changes.
	NotifyKeyspaceEvents string // classes of events, A already for all of its letters
	TrackingTableMaxKeys int64

	ReplPingReplicaPeriod int64 // seconds

	// For clients of a replica.
	ReplicaReadOnly   bool
	ReplicaServeStale bool
	ReplicaPriority   int64
	ReplicaAnnounced  bool
	Witness           bool
	ReplicaAnnounceIP string

	// Encodings of small values.
	HashMaxListpackEntries int64
	HashMaxListpackValue   int64 // bytes
	ListMaxListpackSize    int64
	ListCompressDepth      int64
	SetMaxIntsetEntries    int64
	ZSetMaxListpackEntries int64
	ZSetMaxListpackValue   int64 // bytes
	StreamNodeMaxBytes     int64
	StreamNodeMaxEntries   int64
	HLLSparseMaxBytes      int64

	// Who may do what: no, yes or local (clients on a loopback address).
	EnableDebugCommand     string
	EnableModuleCommand    string
	EnableProtectedConfigs string

	// Quorate's own.
	DataDir         string    // see DataPath
	InitialNodes    []string  // host:port, client addresses
	SentinelNames   []string  // by which clients that use Sentinel know the nodes; none: any name
	Sentinel        *Sentinel // what a Sentinel watches; nil in other processes
	InitialGroups   int64
	SlowDisk        int64  // ms
	PeerPort        int64  // see EffectivePeerPort
	MetricsPort     int64  // see EffectiveMetricsPort
	OperatorSocket  string // see Path
	AwaitOperator   int64  // seconds; 0: not at all
	WhenRemoved     string // join or exit
	SnapshotLogSize int64  // bytes
	ReadLease       int64  // ms
	ReplicaReads    string
	CrossSlot       string
	SendMoving      bool
	PipelineOrder   string
	LogStore        string
	GatherMax       int64 // microseconds
	MaxEntrySize    int64 // bytes
	DiskWatchdog    int64 // milliseconds
	MinFreeSize     int64 // bytes
	ReplaceAfter    int64 // seconds; 0: never
	CompareEvery    int64 // seconds; 0: never
	SpreadAfter     int64 // seconds; 0: at once
	RedisVersion    string
	FeatureLevel    int64 // the highest that may come into force; 0: the newest

	// ClusterSettingsIgnored means that the configuration gives the read-only directive
	// quorate-cluster-settings a value that differs from this release's.
	ClusterSettingsIgnored bool

	place string // see Config.PlaceData

	// inert holds, by name, the directives nothing in the server reads.
	inert map[string]string
	// savesSeen is true once a file had a save line: the first replaces the
	// default save points, the others add to them.
	savesSeen bool
}

// clone returns a copy that may be changed field by field. Slices are shared:
// the table replaces them, it never writes into them.
func (s *Settings) clone() *Settings {
	c := *s
	c.inert = maps.Clone(s.inert)
	return &c
}

// BindsAll reports whether bind names no address, only all of IPv4, of IPv6 or of both.
func (s *Settings) BindsAll() bool {
	for _, b := range s.Bind {
		switch strings.TrimPrefix(b, "-") {
		case "*", "::*", "0.0.0.0", "::":
		default:
			return false
		}
	}
	return len(s.Bind) > 0
}

// LoopbackOnly reports whether bind names addresses of the loopback interface alone.
func (s *Settings) LoopbackOnly() bool {
	for _, b := range s.Bind {
		host := strings.Trim(strings.TrimPrefix(b, "-"), "[]")
		if ip := net.ParseIP(host); host != "localhost" && (ip == nil || !ip.IsLoopback()) {
			return false
		}
	}
	return len(s.Bind) > 0
}

// LazySync reports whether writes are answered before the Raft log is synced. A log in boltdb always is.
func (s *Settings) LazySync() bool { return s.AppendFsync != "always" && s.LogStore != "boltdb" }

// Several reports whether the node is one of several, or hash slots are visible: it has links to others.
func (s *Settings) Several() bool { return s.ClusterEnabled || len(s.InitialNodes) > 0 }

// mostDatabases is how many databases the server can have.
const mostDatabases = 1<<16 - 1

// DatabaseCount is the number of databases that clients can select.
func (s *Settings) DatabaseCount() int {
	if s.ClusterEnabled {
		return int(min(s.ClusterDatabases, mostDatabases))
	}
	return int(min(s.Databases, mostDatabases))
}

// ClientPort is the port that a node is named by: port, or tls-port where port is 0.
func (s *Settings) ClientPort() int64 {
	if s.Port == 0 {
		return s.TLS.Port
	}
	return s.Port
}

// EffectivePeerPort is the port for links between nodes: quorate-peer-port or cluster-port, or
// the client port plus 10000 when these are 0. The error says when the sum is no port.
func (s *Settings) EffectivePeerPort() (int64, error) {
	for _, p := range []int64{s.PeerPort, s.ClusterPort} {
		if p != 0 {
			return p, nil
		}
	}
	if p := s.ClientPort() + 10000; p <= 65535 {
		return p, nil
	}
	return 0, fmt.Errorf("the default peer port (%d plus 10000) is out of range: set quorate-peer-port", s.ClientPort())
}

// EffectiveMetricsPort is the port of the metrics page, 0 when it is off:
// quorate-metrics-port, or for -1 the client port plus 20000, off when that is
// above 65535 or the client port is 0.
func (s *Settings) EffectiveMetricsPort() int64 {
	if s.MetricsPort >= 0 {
		return s.MetricsPort
	}
	if p := s.ClientPort() + 20000; s.ClientPort() != 0 && p <= 65535 {
		return p
	}
	return 0
}

// Path resolves a file name of the configuration (logfile, pidfile,
// dbfilename) against Dir, as Redis does by changing into it.
func (s *Settings) Path(name string) string {
	if name == "" || filepath.IsAbs(name) {
		return name
	}
	return filepath.Join(s.Dir, name)
}

// DataName is the data directory's name in dir.
const DataName = "quorate-data"

// DataPath is the directory of the Raft log and its snapshots.
func (s *Settings) DataPath() string {
	switch {
	case s.DataDir != "":
		return s.Path(s.DataDir)
	case s.place != "":
		return s.Path(s.place)
	}
	return s.Path(DataName)
}

// keepDataPath leaves the data directory where it was when Dir has moved.
func (s *Settings) keepDataPath(path string) {
	switch {
	case path == s.Path(cmp.Or(s.place, DataName)): // back where it began
		s.DataDir = ""
	case path != s.DataPath():
		s.DataDir = path
	}
}

// validate checks what one directive alone cannot.
func (s *Settings) validate() error {
	if s.ClusterEnabled && s.ReplicaOf != "" {
		return errors.New("replicaof directive not allowed in cluster mode")
	}
	if s.Several() {
		if _, err := s.EffectivePeerPort(); err != nil {
			return err
		}
	}
	if s.PeerPort != 0 && s.PeerPort == s.Port {
		return fmt.Errorf("quorate-peer-port and port are both %d: they must differ", s.Port)
	}
	if s.Port != 0 && s.Port == s.TLS.Port {
		return fmt.Errorf("port and tls-port are both %d: they must differ", s.Port)
	}
	if len(s.SentinelNames) > 0 && (s.ClusterEnabled || !s.Several()) {
		return notSupported("sentinel", insteadOfSentinel)
	}
	if m := s.EffectiveMetricsPort(); m != 0 {
		if m == s.Port {
			return fmt.Errorf("quorate-metrics-port and port are both %d: they must differ", m)
		}
		if p, err := s.EffectivePeerPort(); err == nil && p == m {
			return fmt.Errorf("quorate-metrics-port and the peer port are both %d: they must differ", m)
		}
	}
	return nil
}
