// Command outages measures how long faults of machines, disks and links interrupt writes, in
// Quorate and in etcd. It needs Linux and root. Run it with -help for the options.
//
// Each trial starts three new nodes with default settings, each in its own network namespace.
// Their data is in memory, so that other programs' disk traffic cannot disturb them. The fault
// begins after a random delay, and lasts until the trial ends.
//
// The client runs on the machine of a node that is not the primary, and writes only through that
// node. Every 25 ms it starts a probe: four concurrent writes, one for each quarter of the hash
// slots. It never waits for earlier probes, so the result does not depend on a retry policy. A
// probe is normal if all its writes succeed within -latency. With several shards, "the primary" is
// that of the first shard.
//
// The result is the time from the fault to the end of the first probe after which all probes are
// normal, for at least 5 s. A flapping link can interrupt writes in every cycle, so its result is
// the sum of the interruptions instead.
package main
