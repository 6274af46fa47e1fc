package amplify

import (
	"crypto/sha1"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A fixture is an existing value. In its commands, KEY is its key, NAME that of a group or
// consumer, and N the number of elements. The part after "|" is repeated with N counting from 1,
// and a command that begins with "|" as a whole.
type fixture struct {
	name     string
	commands []string
}

var text = strings.Repeat("x", 40)

var fixtures = []*fixture{
	{"nothing", nil},
	{"number", []string{"SET KEY 1"}},
	{"text", []string{"SET KEY " + strings.Repeat("ab", 1500)}},
	{"string", []string{"|APPEND KEY N" + text + text + text}},
	{"keys", []string{"MSET| KEY:N N"}},
	{"list", []string{"RPUSH KEY| N"}},
	{"long list", []string{"RPUSH KEY| N" + text + text}},
	{"set", []string{"SADD KEY| N"}},
	{"hash", []string{"HSET KEY| N N" + text}},
	{"expiring hash", []string{"|HSETEX KEY EX 99999 FIELDS 1 N N"}},
	{"ranking", []string{"ZADD KEY| N N"}},
	{"places", []string{"GEOADD KEY| 1.N 1 N"}},
	{"hyperloglog", []string{"PFADD KEY| N"}},
	{"stream", []string{"|XADD KEY N-0 f v", "XGROUP CREATE KEY NAME 0"}},
	{"pending stream", []string{"|XADD KEY N-0 f v", "XGROUP CREATE KEY NAME 0", "XREADGROUP GROUP NAME NAME STREAMS KEY >"}},
	{"records", []string{"JSON.SET KEY $ []", `JSON.ARRAPPEND KEY $| {"n":N,"t":"x","b":true,"a":[1]}`}},
	{"numbers", []string{"JSON.SET KEY $ []", "JSON.ARRAPPEND KEY $| 1 1 1 1"}},
	{"bloom filter", []string{"BF.RESERVE KEY 0.000001 2", "BF.MADD KEY| N"}},
	{"cuckoo filter", []string{"CF.RESERVE KEY N00", "CF.INSERT KEY ITEMS| N"}},
	{"count-min sketch", []string{"CMS.INITBYDIM KEY N0 3", "CMS.INCRBY KEY| N 1"}},
	{"top-k", []string{"TOPK.RESERVE KEY N N 7 0.9", "TOPK.ADD KEY| N"}},
	{"t-digest", []string{"TDIGEST.CREATE KEY COMPRESSION 1000", "TDIGEST.ADD KEY| N"}},
	{"series", []string{"TS.CREATE KEY LABELS a b", "TS.MADD| KEY N0 1 KEY N1 1 KEY N2 1 KEY N3 1 KEY N4 1 KEY N5 1"}},
	{"two series", []string{"TS.CREATE KEY", "TS.CREATE other1"}},
	{"vectors", []string{"|VADD KEY VALUES 2 N 1 N"}},
	{"suggestions", []string{"|FT.SUGADD KEY 1N 1"}},
}

// expanding are values that take far more memory than their DUMP payload.
var expanding = []*fixture{
	{"repetitive list", []string{"RPUSH KEY| " + strings.Repeat(text, 8)}},
	{"repetitive hash", []string{"HSET KEY| N " + strings.Repeat(text, 8)}},
	{"repetitive stream", []string{"|XADD KEY N-0 f " + strings.Repeat(text, 8)}},
	{"repetitive document", []string{"JSON.SET KEY $ []", `JSON.ARRAPPEND KEY $| "` + strings.Repeat(text, 8) + `"`}},
	{"empty t-digest", []string{"TDIGEST.CREATE KEY COMPRESSION 25000"}},
	{"short members", []string{"SADD KEY| N N0 -N -N0 .N"}},
	{"consumers", []string{"XGROUP CREATE KEY NAME 0 MKSTREAM", "|XGROUP CREATECONSUMER KEY NAME N"}},
	{"groups", []string{"|XGROUP CREATE KEY N 0 MKSTREAM"}},
}

// name returns a key, or the name of a group, consumer or label.
func (r recipe) name(short string) string {
	if r.long {
		return short + strings.Repeat("n", 300)
	}
	return short
}

// fill returns the commands that create the fixture.
func (r recipe) fill(elements int) (all [][]string) {
	for _, line := range r.fixture.commands {
		expand := func(part string, n int) []string {
			words := strings.Fields(part)
			for i, word := range words {
				switch {
				case word == "NAME":
					words[i] = r.name("g")
				case word == "KEY" || word == "KEY:N":
					words[i] = r.name("k") + strings.Replace(word[3:], "N", strconv.Itoa(n), 1)
				case word[0] < 'A' || word[0] > 'Z' || word[0] == 'N':
					words[i] = strings.Replace(word, "N", strconv.Itoa(n), 1)
				}
			}
			return words
		}
		head, repeated, repeats := strings.Cut(line, "|")
		if head != "" {
			all = append(all, expand(head, elements))
		}
		for n := 1; repeats && n <= elements; n++ {
			if head == "" {
				all = append(all, nil)
			}
			all[len(all)-1] = append(all[len(all)-1], expand(repeated, n)...)
		}
	}
	return all
}

// scripts allocate until they reach their limit. Each uses another function.
var scripts = []string{
	"local t = {} for i = 1, 1e9 do t[i] = {} end",
	"local t = {} for i = 1, 1e9 do t[i .. ''] = function() return i end end",
	"local s = 'x' for i = 1, 99 do s = s .. s end",
	"local t = {} for i = 1, 1e9 do t[i] = (i .. ('x'):rep(1e5)):sub(1, 9) if i == 500 then return end end",
	"local t, s = {}, ('[1],'):rep(9999) for i = 1, 1e9 do t[i] = cjson.decode('[' .. s .. '1]') end",
	"local t, s = {}, ('{\"a\":\"\\\\n\"},'):rep(9999) for i = 1, 1e9 do t[i] = cjson.decode('[' .. s .. '1]') end",
	"return cjson.decode('[' .. ('1,'):rep(4e5) .. '1]')",
	"local t = {'\\1\\1\\1\\1'} for i = 1, 40 do t = {t, t} end return cjson.encode(t)",
	"local t = {1.5} for i = 1, 15 do t = {t, t, t, t} end return cmsgpack.pack(t)",
	"local t = {} for i = 1, 1e9 do t[i] = cmsgpack.unpack('\\220\\255\\255' .. ('\\144'):rep(65535)) end",
	"return struct.pack('c1000000000', ('x'):rep(1e5))",
	"return (('x'):rep(1e4):gsub('', ('%0y'):rep(1e4)))",
	"local t, s = {}, ('x'):rep(1e5) for i = 1, 1e4 do t[i] = s end return table.concat(t)",
	"local t = {} for i = 1, 1e9 do t[i] = string.format('%q', ('\\0'):rep(1e5)) end",
	"local t = {} for i = 1, 1e9 do t[i] = coroutine.create(function() end) end",
	"local t = {} for i = 1, 1e9 do t[i] = loadstring('return {' .. ('{},'):rep(999) .. '}') end",
	"local t = {1} for i = 1, 40 do t = {t, t} end return t",
	"for i = 1, 1e9 do redis.call('SET', i, i) end",
	"for i = 1, 1e9 do redis.call('HSET', i, 1, 1) redis.call('XADD', -i, '*', 1, 1) end",
	"for i = 1, 1e9 do redis.call('SADD', 's', i, -i) end",
}

const library = "#!lua name=l\nredis.register_function{function_name='f', flags={'no-writes'}, " +
	"callback=function() local t = {} for i = 1, 1e9 do t[i] = {} end end}"

// prepare are the commands that the scripting commands need.
var prepare = [][]string{{"FUNCTION", "LOAD", "REPLACE", library}, {"SCRIPT", "LOAD", scripts[0]}}

// In these values, N is the position in a list, and LARGE a count above the size of any value.
var values = map[string][]string{
	"count": {"LARGE", "LARGE", "-LARGE", "0"}, "num-matches": {"0"}, "len": {"0"}, "limit": {"0"}, "rank": {"N"},
	"start": {"0", "0", "-", "1"}, "stop": {"-1", "-1", "+", "+inf", "LARGE"}, "end": {"-1", "+", "+"},
	"min": {"-inf", "-", "0"}, "max": {"+inf", "+", "-1", "LARGE"}, "from": {"-", "0"}, "to": {"+", "LARGE"},
	"offset": {"0", "LARGE0", "N00"}, "index": {"0", "1", "-1"}, "cursor": {"0"}, "iterator": {"0", "1"},
	"pattern": {"*", "#", "k:*"}, "type": {"string"}, "data": {header, "N"}, "encoding": {"u8"}, "subcommand": {"GETREG"},
	"seconds": {"LARGE"}, "milliseconds": {"LARGE"}, "ttl": {"0"}, "ttl-ms": {"60000"}, "timeout": {"0"},
	"unix-time-seconds": {"4000000000", "1"}, "unix-time-milliseconds": {"4000000000000", "1"},
	"id": {"N-0", "N-0", ">", "0", "LARGE-1"}, "last-id": {"LARGE-1"}, "threshold": {"0", "LARGE"}, "min-idle-time": {"0"},
	"longitude": {"1"}, "latitude": {"1"}, "radius": {"LARGE"}, "width": {"LARGE", "2000"}, "height": {"LARGE"},
	"path":   {"$", "$", "$..*", "$[*]", "$..n", "$..t", "$..b", "$..a", "$[*].new"},
	"indent": {text}, "newline": {text}, "space": {text},
	"error_rate": {"0.001"}, "error": {"0.001", "0.000001"}, "probability": {"0.01"}, "decay": {"0.9"},
	"capacity": {"LARGE"}, "depth": {"3"}, "topk": {"LARGE", "1000"}, "expansion": {"2", "30000"}, "compression": {"25000", "1000"},
	"quantile": {"0.5"}, "low_cut_quantile": {"0.1"}, "high_cut_quantile": {"0.9"}, "weight": {"1"},
	"filter": {"a=b"}, "aggregators": {"avg", "min,max,sum"}, "aggregator": {"avg"}, "reducer": {"sum"}, "position": {"-"},
	"size": {"1048576", "48"}, "timestamp": {"N", "N9"}, "expression": {".a==1"}, "attributes": {`{"a":1}`},
	"effort": {"200", "LARGE"}, "numlinks": {"16", "4096"}, "dim": {"1", "300"}, "blob": {"12345678"}, "prefix": {"1"},
	"script": scripts, "sha1": {fmt.Sprintf("%x", sha1.Sum([]byte(scripts[0])))},
	"function": {"f"}, "function-code": {library}, "library-name": {"l"}, "library-name-pattern": {"*"},
	"destination-db": {"1"}, "index1": {"0"}, "command": {"SMEMBERS", "DUMP", "SPOP", "GETDEL"},
}

var keyNames = []string{"key", "source", "destination", "destkey", "sourcekey", "dst", "src", "newkey", "key1", "key2", "arg"}

func isKey(word string) bool { return slices.Contains(keyNames, word) }

// value returns an argument for a word of the syntax.
func (b *builder) value(word string) string {
	n := strconv.Itoa(b.item + 1)
	switch {
	case isKey(word):
		if word == "newkey" || b.r.IntN(3) == 0 && (b.keys > 0 || strings.HasPrefix(word, "d")) {
			return b.name("other") + n
		}
		b.keys++
		return b.name("k")
	case strings.HasPrefix(word, "group"), strings.HasPrefix(word, "consumer"):
		return b.name(oneOf(b.r, []string{"g", "g", "h"}))
	case word == "label":
		return oneOf(b.r, []string{"a", b.name("l") + n})
	case word == "serialized-value":
		return payload
	case word == "value" && strings.HasPrefix(b.command, "JSON."):
		return b.document()
	case values[word] != nil:
		value := oneOf(b.r, values[word])
		if len(value) > 20 {
			return value
		}
		return strings.NewReplacer("LARGE", strconv.Itoa(25*b.scale), "N", n).Replace(value)
	case word == "value" && b.item == 0 && b.r.IntN(3) == 0:
		return strings.Repeat("v", 100*b.scale)
	}
	return oneOf(b.r, []string{n, n, "-" + n}) // An existing element, or a new one.
}

// These stand for the result of DUMP for the fixture, and for the first result of SCANDUMP.
const payload, header = "<payload>", "<header>"

// document returns a JSON value.
func (b *builder) document() string {
	element := oneOf(b.r, []string{"2", "1e15", "1e300", "1.1e-7", `"y"`, "{}", "[[]]", `{"a":1e15}`})
	switch size := b.r.IntN(3); {
	case size == 0:
		return element
	case size == 1 || b.item > 0:
		return "[" + strings.Repeat(element+",", 5) + "0]"
	}
	return "[" + strings.Repeat(element+",", 10*b.scale) + "0]"
}
