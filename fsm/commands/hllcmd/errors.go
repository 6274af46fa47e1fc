package hllcmd

// Error replies. Their texts are those of Redis 7.0.15, or of the version that added the command.
const (
	errHLLType    = "WRONGTYPE Key is not a valid HyperLogLog string value."
	errHLLCorrupt = "INVALIDOBJ Corrupted HLL object detected"
	errHLLDense   = "ERR HLL encoding is not sparse"
	errHLLNoKey   = "ERR The specified key does not exist"
)
