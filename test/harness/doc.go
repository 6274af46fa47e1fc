// Package harness starts real server processes for tests and benchmarks: Quorate clusters, and the
// servers that they are compared with. Every process has its own directory, log file and port, and
// is killed when the test ends.
package harness
