package rules

// RegionRemovals lets the region membership record removed key patterns, and the names of the
// regions that may join. Before, a pattern stayed forever, and any server with the secret could join.
const RegionRemovals Level = 7
