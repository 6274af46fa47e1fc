package script

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/oracle"
)

// showResults is a script that runs a snippet and returns its results, or its error, as one string.
const showResults = `local function show(v, depth)
	if type(v) == "number" then return string.format("%%.17g", v) end
	if type(v) == "string" then return "<" .. v .. ">" end
	if type(v) == "boolean" then return tostring(v) end
	if type(v) ~= "table" or depth > 40 then return type(v) end
	local out = {}
	for k, e in pairs(v) do out[#out+1] = show(k, depth+1) .. "=" .. show(e, depth+1) end
	table.sort(out)
	return "{" .. table.concat(out, ",") .. "}"
end
local function results(...) return show({n = select("#", ...), ...}, 0) end
return results(pcall(function()
%s
end))`

// snippets returns a script for each line of testdata/language.lua and of the old engine's tests.
func snippets(t testing.TB) (scripts []string) {
	t.Helper()
	for _, file := range []string{"testdata/language.lua", "../lua/lualib/testdata/snippets.lua"} {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.SplitSeq(string(data), "\n") {
			if line != "" && !strings.HasPrefix(line, "--") {
				scripts = append(scripts, fmt.Sprintf(showResults, line))
			}
		}
	}
	return scripts
}

func TestSameAsRedis(t *testing.T) {
	conn := oracle.Dial(t, oracle.Start(t, nil))
	r := bufio.NewReader(conn)
	var in Interpreter
	for _, source := range snippets(t) {
		fmt.Fprintf(conn, "*3\r\n$4\r\nEVAL\r\n%s\r\n$1\r\n0\r\n", bulk(source))
		want, err := r.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		if n, err := strconv.Atoi(strings.TrimSpace(strings.TrimPrefix(want, "$"))); err == nil {
			body := make([]byte, n+2)
			if _, err := io.ReadFull(r, body); err != nil {
				t.Fatal(err)
			}
			want += string(body)
		}
		if got := run(t, &in, source, newCall()) + "\r\n"; got != want {
			_, snippet, _ := strings.Cut(source, "pcall(function()\n")
			t.Errorf("%s\n got %.300q\nwant %.300q", snippet, got, want)
		}
	}
}
