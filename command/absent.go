package command

import "strings"

// Family is a group of commands of other servers that this one doesn't have, so that their absence can be explained.
type Family struct {
	Names []string // in upper case; one with a dot at its end stands for all names that begin with it
	About string
	Why   string // it isn't there
}

const (
	ofModule = "Provided by a Redis module, which is a native library with its own data types and file formats."
	ofSearch = "This part of Redis's query engine is not implemented."
	ofRedis8 = "This data type exists only in Redis 8. Valkey and earlier file formats do not support it."
)

// Absent are the families that clients may ask for.
var Absent = []Family{
	{[]string{"FT.PROFILE"}, "query profiles", ofSearch},
	{[]string{"FT.SPELLCHECK", "FT.DICTADD", "FT.DICTDEL", "FT.DICTDUMP"}, "spell checking", ofSearch},
	{[]string{"FT.ADD", "FT.DEL", "FT.GET", "FT.MGET"}, "documents of RediSearch 1", "Redis has deprecated these commands. Use those for hashes."},
	{[]string{"TS.NRANGE", "TS.NREVRANGE", "TS.READ", "TS.QUERYLABELS"}, "time series commands of Redis 8.10", "Quorate implements those of Redis 8.8."},
	{[]string{"GRAPH."}, "graphs", ofModule},
	{[]string{"AI.", "RG.", "TFCALL", "TFCALLASYNC", "TFUNCTION"}, "programs inside the server, other than scripts and functions in Lua", ofModule},
	{[]string{"ARCOUNT", "ARDEL", "ARDELRANGE", "ARGET", "ARGETRANGE", "ARGREP", "ARINFO", "ARINSERT", "ARLASTITEMS", "ARLEN", "ARMGET", "ARMSET", "ARNEXT",
		"AROP", "ARRING", "ARSCAN", "ARSEEK", "ARSET"}, "arrays", ofRedis8},
}

// AbsentFamily returns the family of a command that clients call by name, in any case, or nil.
func AbsentFamily(name string) *Family {
	name = upperText(name)
	for i := range Absent {
		for _, n := range Absent[i].Names {
			if name == n || strings.HasSuffix(n, ".") && strings.HasPrefix(name, n) {
				return &Absent[i]
			}
		}
	}
	return nil
}
