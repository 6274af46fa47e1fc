package plain

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/wire"
)

// These checks run on the servers of TestSearchSessions.

// checkDropKeepsKeys checks that DD deletes no key that Redis would have left out of the index.
func checkDropKeepsKeys(t *testing.T, conn *wire.Conn) {
	const refusal = "ERR cannot delete the documents"
	expectSteps(t, conn, [][2]string{
		{"HSET o:old n 1 kind 1", "2"},
		{"FT.CREATE trial PREFIX 1 o: skipinitialscan SCHEMA n NUMERIC", "OK"},
		{"FT.DROPINDEX trial DD", refusal}, {"FT.DROP trial", refusal},
		{"FT.ALTER trial SCHEMA ADD t TAG", "OK"}, {"FT.ALIASADD alias trial", "OK"},
		{"DEBUG RELOAD", "OK"}, {"FT.DROPINDEX alias DD", refusal},
		{"FT.DROPINDEX trial", "OK"}, {"EXISTS o:old", "1"},

		{"HSET o:filtered n 1 kind 2", "2"}, {"HSET o:failed n x kind 1", "2"},
		{"HSET o:missing n 1", "1"}, {"SET o:string 1", "OK"},
		{"FT.CREATE trial PREFIX 1 o: FILTER @kind!=2 SCHEMA n NUMERIC SKIPINITIALSCAN TAG", "OK"},
		{"FT.DROPINDEX trial DD", "OK"}, {"EXISTS o:old", "0"},
		{"EXISTS o:filtered o:failed o:missing o:string", "4"},
	})
}

// checkCursorPermissions opens a cursor through one connection, and uses it through the other.
func checkCursorPermissions(t *testing.T, opener, reader *wire.Conn) {
	create := [2]string{"ACL SETUSER ann on >pw +@search ~staff:*", "OK"}
	login, logout := [2]string{"AUTH ann pw", "OK"}, [2]string{"RESET", "RESET"}
	expectSteps(t, opener, [][2]string{
		{"FT.CREATE staff PREFIX 1 staff: SCHEMA n NUMERIC", "OK"}, {"FT.ALIASADD people staff", "OK"},
		{"FT.CREATE public PREFIX 1 public: SCHEMA n NUMERIC", "OK"},
		{"HSET staff:1 n 1", "1"}, {"HSET staff:2 n 2", "1"}, {"HSET staff:3 n 3", "1"}, create, login,
	})
	first := e2e.Do(t, opener, strings.Fields("FT.AGGREGATE people * LOAD * WITHCURSOR COUNT 1")...)
	id := oneLine(first.Elems[1])
	read := "FT.CURSOR READ staff " + id
	expectSteps(t, opener, [][2]string{logout})
	expectSteps(t, reader, [][2]string{
		{"FT.ALIASUPDATE people public", "OK"}, {"ACL SETUSER ann resetkeys ~public:*", "OK"}, login,
		{read, "NOPERM"}, {"FT.CURSOR READ public " + id, "NOPERM"},
		{"FT.CURSOR READ people " + id, "NOPERM"}, {"FT.CURSOR DEL staff " + id, "NOPERM"}, logout,
		{"ACL LOG 1", "[[count 4 reason key context toplevel object staff:* username ann"},
		create, login, {read, "[[3 [n 2]]"}, logout,
		{"ACL DELUSER ann", "1"}, create, login, {read, "Cursor not found"},
	})
}
