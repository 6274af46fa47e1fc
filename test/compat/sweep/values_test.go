package sweep

import (
	"crypto/sha1"
	"fmt"
	"strings"
)

const (
	script  = "return {KEYS[1], redis.call('TYPE', KEYS[1] or 'string')}"
	library = "#!lua name=lib\nredis.register_function{function_name='f', " +
		"callback=function() return 1 end, flags={'no-writes'}}"
)

// fixtures create one key for each group of commands; the key is named after the group.
var fixtures = [][]string{
	{"SET", "string", "10"},
	{"SET", "bitmap", "abc"},
	{"RPUSH", "list", "a", "b", "1"},
	{"SADD", "set", "a", "b", "1"},
	{"ZADD", "sorted-set", "1", "a", "2", "b"},
	{"HSET", "hash", "a", "1", "b", "x"},
	{"GEOADD", "geo", "1", "1", "a", "2", "2", "b"},
	{"PFADD", "hyperloglog", "a", "b"},
	{"JSON.SET", "module", "$", `{"a":[1,2.5,"x"],"b":true,"o":{"a":1}}`},
	{"XADD", "stream", "1-1", "a", "1"},
	{"XGROUP", "CREATE", "stream", "a", "0"},
	{"XREADGROUP", "GROUP", "a", "a", "STREAMS", "stream", ">"},
}

// moduleFixtures replace the key "module" for the commands that start with a prefix.
var moduleFixtures = map[string]string{
	"bf.":      "BF.ADD $k a",
	"cf.":      "CF.ADD $k a",
	"cms.":     "CMS.INITBYDIM $k 8 2;CMS.INCRBY $k a 1",
	"topk.":    "TOPK.RESERVE $k 2;TOPK.ADD $k a b",
	"tdigest.": "TDIGEST.CREATE $k;TDIGEST.ADD $k 1 2",
	"ts.":      "TS.ADD $k 1 1 LABELS a b;TS.ADD $k 2 2",
	"v":        "VADD $k VALUES 1 1 a;VADD $k VALUES 1 -1 b",
	"ft.sug":   "FT.SUGADD $k a 1",
}

var keyNames = strings.Fields("string bitmap list set sorted-set hash geo hyperloglog stream module missing")

// integers are at the limits of the types and ranges that commands use.
var integers = strings.Fields(`0 1 -1 2 -2 15 16 255 16383 16384 65536 2147483647 2147483648
	4294967295 4294967296 9223372036854775 4611686018427387904 9223372036854775807
	-9223372036854775807 -9223372036854775808 9223372036854775808 18446744073709551615`)

// oddWords are boundary values of all other kinds.
var oddWords = append(strings.Fields(`nan inf -inf +inf 1e308 -1e308 1e-320 0.0001 -0 +1 01 0x10 (1 ( [ [a
	(a - + * ? [^ \ $ > = ~ # #1 #9223372036854775807 0-0 0-1 1-* 18446744073709551615-18446744073709551615
	(0-0 i64 u63 u64 i0 180 -85.05112878 {} {a} }{ *->a %s%n`),
	"", " ", "a b", "\x00", "\r\n", "\xff\xfe", strings.Repeat("x", 65), strings.Repeat("y", 20000))

// validValues has values that commands accept, by "group name" or by the name of the argument.
// The user is never "default", so that no request locks the test out.
var validValues = map[string][]string{
	"script":         {script},
	"sha1":           {fmt.Sprintf("%x", sha1.Sum([]byte(script)))},
	"function":       {"f"},
	"function-code":  {library},
	"library-name":   {"lib"},
	"stream id":      {"1-1", "0", "5-5"},
	"stream start":   {"-"},
	"stream end":     {"+"},
	"stream bytes":   {"4kb", "1mb"},
	"module path":    {"$", ".", "$..*", ".a", "$.o.a", "$.new", "$.a[?(@>1)]"},
	"module value":   {"2", `"x"`, `{"a":[0.5,true],"b":null}`},
	"module index":   {"idx"},
	"module query":   {"*", "@a:[0 2]", "-@b:{x}"},
	"module field":   {"b"},
	"last-id":        {"9-9"},
	"sorted-set min": {"0", "-inf", "[a", "-"},
	"sorted-set max": {"2", "+inf", "[b", "+"},
	"encoding":       {"u8", "i5"},
	"cursor":         {"0"},
	"pattern":        {"*", "a*"},
	"timeout":        {"1"},
	"ttl-ms":         {"500", "60000"},
	"timeout-ms":     {"1"},
	"protover":       {"2", "3"},
	"section":        {"all", "everything", "quorate"},
	"parameter":      {"*", "save"},
	"username":       {"a"},
	"rule":           {"on", "nopass", "+@all", "~*", "-get", "(+get ~a)", "%R~a", "reset", ">a"},
	"command":        {"GET"},
	"command-name":   {"get", "client|kill"},
	"categoryname":   {"read"},
	"event":          {"command"},
	"metric":         {"key-count"},
	"master-name":    {"mymaster"},
	"yes/no":         {"yes", "no"},
	"type":           {"string", "none"},
	"replicationid":  {"?"},
}
