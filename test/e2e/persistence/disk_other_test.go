//go:build !linux

package persistence

import "testing"

func smallDisk(t *testing.T, _ string) string {
	t.Helper()
	t.Skip("small disks are made on Linux only")
	return ""
}

func fillDisk(t *testing.T, _ string) { t.Helper() }
