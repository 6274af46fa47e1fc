// Package faulty builds a server for fault injection. A control file lets a test change the
// server's clock and the behaviour of its disk syncs.
package faulty
