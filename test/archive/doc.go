// Package archive tests the log archive with real servers. It checks what they write to the archive
// while nodes fail.
package archive
