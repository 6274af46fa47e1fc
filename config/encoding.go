package config

// EncodingLimits returns, by directive, the thresholds that decide how values are encoded and how
// large they may grow. They affect the results of commands, so they are part of the replicated
// state: all replicas must change them at the same log entry.
func (s *Settings) EncodingLimits() map[string]int {
	return map[string]int{
		"hash-max-listpack-entries": int(s.HashMaxListpackEntries), "hash-max-listpack-value": int(s.HashMaxListpackValue),
		"list-max-listpack-size": int(s.ListMaxListpackSize), "list-compress-depth": int(s.ListCompressDepth),
		"set-max-intset-entries":    int(s.SetMaxIntsetEntries),
		"zset-max-listpack-entries": int(s.ZSetMaxListpackEntries), "zset-max-listpack-value": int(s.ZSetMaxListpackValue),
		"stream-node-max-bytes": int(s.StreamNodeMaxBytes), "stream-node-max-entries": int(s.StreamNodeMaxEntries),
		"hll-sparse-max-bytes": int(s.HLLSparseMaxBytes), "proto-max-bulk-len": int(s.ProtoMaxBulkLen),
	}
}
