// Package regions tests multi-region databases with real processes. All traffic from other regions
// reaches a region through a proxy, which tests can block or slow down.
package regions
