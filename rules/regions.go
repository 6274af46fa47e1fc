package rules

// This file names the feature levels at which multi-region replication changes its behavior. A
// level is activated only when all nodes support it, so replicas that run different releases still
// apply the log identically. The region membership is the replicated record of the regions, and of
// the key patterns that assign keys to a primary region.

// RegionRemovals lets the region membership record removed key patterns, and the names of the
// regions that may join. Before, a pattern stayed forever, and any server with the secret could join.
const RegionRemovals Level = 7

// SignedZeroScores makes a region show the sign of a zero score that another region wrote. Before,
// one region could show 0 and another -0.
const SignedZeroScores Level = 7
