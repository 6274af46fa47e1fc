//go:build !linux

package figures

// processors returns zeros, because CPU times are read only on Linux.
func processors() (all [7]float64) { return all }
