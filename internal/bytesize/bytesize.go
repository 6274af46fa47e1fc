// Package bytesize formats byte counts as Redis Enterprise's tools do. The manager and its clients
// share it, so that their messages and tables agree.
package bytesize

import "strconv"

// Text formats a byte count with at most two decimals, such as 1.67GB.
func Text(n int64) string {
	v, unit := float64(n), "B"
	for _, next := range []string{"KB", "MB", "GB", "TB"} {
		if v < 1024 {
			break
		}
		v, unit = v/1024, next
	}
	return strconv.FormatFloat(float64(int64(v*100+0.5))/100, 'f', -1, 64) + unit
}
