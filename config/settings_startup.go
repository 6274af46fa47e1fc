package config

// OOMScore holds oom-score-adj and oom-score-adj-values, which bias the kernel's OOM killer.
type OOMScore struct {
	// Mode is no, yes (relative to the process's initial score) or absolute.
	Mode string
	// Values are Redis's scores for a master, a replica and a background child. Quorate has one
	// process, and always uses the first.
	Values [3]int64
}
