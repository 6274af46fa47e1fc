package fsm

// These are the error replies of the machine and its own commands. The texts are those of
// redis-server 7.0.15, or of the version that introduced the command.
const (
	errBusyKey     = "BUSYKEY Target key name already exists."
	errRestoreTTL  = "ERR Invalid TTL value, must be >= 0"
	errRestoreIdle = "ERR Invalid IDLETIME value, must be >= 0"
	errRestoreFreq = "ERR Invalid FREQ value, must be >= 0 and <= 255"
	errDumpFooter  = "ERR DUMP payload version or checksum are wrong"
	errDumpFormat  = "ERR Bad data format"

	errSwapCluster = "ERR SWAPDB is not allowed in cluster mode"
	errSwapFirst   = "ERR invalid first DB index"
	errSwapSecond  = "ERR invalid second DB index"

	errOOM     = "OOM command not allowed when used memory > 'maxmemory'."
	errExecOOM = "EXECABORT Transaction discarded because of: " + errOOM

	errNoReplicas     = "NOREPLICAS Not enough good replicas to write."
	errFollows        = "READONLY You can't write against a read only replica."
	errScriptFollows  = "READONLY Can not run script with write flag on readonly replica."
	errExecRefused    = "EXECABORT Transaction discarded because of: "
	errNotSaved       = "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. Commands that may modify the data set are disabled, because this instance is configured to report errors during writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for details about the RDB error."
	errScriptNotSaved = "MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. Writable scripts are blocked. Use 'no-writes' flag for read only scripts."
)

// Strayed is the error reply in plain mode to a command whose keys have moved to another shard. The
// node that routed the command then sends it to that shard.
const Strayed = "TRYAGAIN The slot is changing its group"
