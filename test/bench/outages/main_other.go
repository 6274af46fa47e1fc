//go:build !linux

package main

import "log"

func main() { log.Fatal("cannot inject faults on this system: run the benchmark on Linux") }
