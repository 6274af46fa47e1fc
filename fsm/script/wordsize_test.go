package script

import "testing"

// sparse builds a table t whose keys double up to 5 * 2^28. The constructor reserves enough nodes,
// so that no rehash moves keys to the array part.
const sparse = "local t = loadstring('return {1, 1, 1, 1,' .. ('x = 1,'):rep(64) .. '}')() " +
	"for i = 0, 28 do t[5 * 2^i] = i end "

// TestWordSize pins the replies and charges of scripts whose intermediate results do not fit into a
// 32-bit int. The expected values were recorded on amd64.
//
//	GOARCH=386 go test ./fsm/script
func TestWordSize(t *testing.T) {
	for _, c := range []struct{ name, source, want string }{
		{"tohex", "return bit.tohex(1, -2^31)",
			`"$8\r\n00000001\r\n", 15 steps, 248 bytes`},
		{"rep", "return ('abcd'):rep(2^30)",
			`"-ERR user_script:1: script allocated more memory than a script may take script: sha, on @user_script:1.\r\n", 12 steps, 224 bytes`},
		{"unpack_all", "return unpack({}, -2^31, 2^31 - 1)",
			`"-ERR user_script:1: too many results to unpack script: sha, on @user_script:1.\r\n", 56 steps, 694 bytes`},
		{"unpack_many", "return unpack({}, 1, 2^31 - 1)",
			`"-ERR user_script:1: too many results to unpack script: sha, on @user_script:1.\r\n", 56 steps, 694 bytes`},
		{"unpack_none", "return {unpack({}, 2^31 - 1, -2^31)}",
			`"*0\r\n", 15 steps, 400 bytes`},
		{"unpack_last", "return unpack({[2^31 - 1] = 7}, 2^31 - 1, 2^31 - 1)",
			`":7\r\n", 17 steps, 360 bytes`},
		{"concat", "return table.concat({[2^31 - 1] = 7}, ',', 2^31 - 1, 2^31 - 1)",
			`"$1\r\n7\r\n", 25 steps, 370 bytes`},
		{"insert", "table.insert({}, -2^31, 1)",
			`"-ERR user_script:1: script ran for more steps than a script may take script: sha, on @user_script:1.\r\n", 2147483662 steps, 312 bytes`},
		{"msgpack", `return cmsgpack.unpack('\221\255\255\255\255')`,
			`"-ERR user_script:1: Missing bytes in input. script: sha, on @user_script:1.\r\n", 59 steps, 688 bytes`},
		{"struct_count", "return struct.size('c4294967297')",
			`"-ERR user_script:1: integral size overflow script: sha, on @user_script:1.\r\n", 57 steps, 598 bytes`},
		{"struct_size", "return struct.size('c2147483647c2147483647!8d')",
			`":4294967304\r\n", 18 steps, 224 bytes`},
		{"length_limit", sparse + "return #t",
			`":5\r\n", 2142 steps, 44692 bytes`},
		{"length_search", sparse + "t[5 * 2^28] = nil t[15 * 2^26] = 1 return #t",
			`":1006632960\r\n", 2200 steps, 44692 bytes`},
		{"random", "return math.random(-2^31, 2^31 - 1)",
			`":-2147483648\r\n", 13 steps, 224 bytes`},
		{"ldexp", "return math.ldexp(4, 2^31 - 1) .. math.ldexp(0.25, -2^31)",
			`"$4\r\ninf0\r\n", 28 steps, 240 bytes`},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := metered(newSandbox(), c.source); got != c.want {
				t.Errorf("got %s\nwant %s", got, c.want)
			}
		})
	}
}
