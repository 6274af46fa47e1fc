package command

import "strings"

// A Family is a group of commands that other servers have and Quorate lacks, with an explanation
// for users.
type Family struct {
	Names []string // in upper case; a name that ends with a dot is a prefix
	About string
	Why   string // why the commands are unsupported
}

const (
	ofModule = "Provided by a Redis module, which is a native library with its own data types and file formats."
	ofSearch = "This part of Redis's query engine is not implemented."
	ofRedis8 = "This data type exists only in Redis 8. Valkey and earlier file formats do not support it."
)

// Absent lists the known families of unsupported commands.
var Absent = []Family{
	{[]string{"FT.PROFILE"}, "query profiles", ofSearch},
	{[]string{"FT.SPELLCHECK", "FT.DICTADD", "FT.DICTDEL", "FT.DICTDUMP"}, "spell checking", ofSearch},
	{[]string{"FT.ADD", "FT.DEL", "FT.GET", "FT.MGET"}, "documents of RediSearch 1", "Redis has deprecated these commands. Use those for hashes."},
	{[]string{"TS.NRANGE", "TS.NREVRANGE", "TS.READ", "TS.QUERYLABELS"}, "time series features of Redis 8.10", "Quorate implements those of Redis 8.8."},
	{[]string{"GRAPH."}, "graphs", ofModule},
	{[]string{"AI.", "RG.", "TFCALL", "TFCALLASYNC", "TFUNCTION"}, "programs inside the server, other than scripts and functions in Lua", ofModule},
	{[]string{"ARCOUNT", "ARDEL", "ARDELRANGE", "ARGET", "ARGETRANGE", "ARGREP", "ARINFO", "ARINSERT", "ARLASTITEMS", "ARLEN", "ARMGET", "ARMSET", "ARNEXT",
		"AROP", "ARRING", "ARSCAN", "ARSEEK", "ARSET"}, "arrays", ofRedis8},
}

// AbsentFamily returns the family of an unsupported command, or nil. It ignores the case of name.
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
