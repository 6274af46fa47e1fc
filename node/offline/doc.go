// Package offline works on the data of a stopped node. It reads the data, and builds a new cluster
// from the surviving replicas after a majority is lost.
//
// stopped.go opens a data directory to read; recover.go looks at what several of them have, recover_running.go whether
// the others run, and recover_build.go writes the new cluster's. Everything takes the lock of the data directory first.
package offline
