package keycmd

// Error replies. Their texts are those of Redis 7.0.15, or of the version that added the command.
const (
	errSameObject    = "ERR source and destination objects are the same"
	errMoveCluster   = "ERR MOVE is not allowed in cluster mode"
	errNoFrequencies = "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."
	errNoIdleTime    = "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust."
)
