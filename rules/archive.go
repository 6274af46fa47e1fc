package rules

// ArchiveCheckpoints means that every primary writes checkpoints to the log archive. From this
// level on, a shard without a recent checkpoint is an error in the archive's status.
const ArchiveCheckpoints Level = 7
