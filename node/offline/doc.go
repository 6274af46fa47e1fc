// Package offline works on the data of a stopped node. Every operation first locks the data
// directory.
//
// [OpenStopped] reads the data without changing it. [OpenRecovery] prepares a new cluster from the
// surviving replicas after a majority is permanently lost. The new cluster supersedes the old one,
// so a recovery checks whether the old nodes are still running. The new data is built in a separate
// directory and then moved into place, in steps that can be repeated after a crash.
package offline
