package tool

import (
	"context"
	"io"
	"os"
	"strings"
	"testing"
)

// TestLog is how "quorate log" finds its commands, and what they refuse.
func TestLog(t *testing.T) {
	c, ok := Find("log")
	if !ok {
		t.Fatal("no command log")
	}
	dir := t.TempDir()
	for _, x := range []struct {
		args []string
		want string
	}{
		{nil, "missing command: expected dump, export, migrate or repair"},
		{[]string{"shred"}, `unknown command "shred"`},
		{[]string{"migrate"}, "--dir and --to are required"},
		{[]string{"migrate", "--dir", dir, "--to", "boltdb", "more"}, `unexpected argument "more"`},
		{[]string{"migrate", "--dir", dir, "--to", "boltdb"}, "no node data:"},
		{[]string{"repair"}, "--dir is required"},
		{[]string{"repair", "--dir", dir}, "no node data:"},
		{[]string{"dump"}, "--dir or --archive is required"},
		{[]string{"dump", "--dir", dir}, "no node data in"},
		{[]string{"dump", "--dir", "/dev/null"}, "not a directory"}, // it isn't known what is there
		{[]string{"export", "--dir", dir}, "--dir and --out are required"},
		{[]string{"export", "--dir", dir, "--out", dir}, "no node data in"},
	} {
		err := c.Run(context.Background(), x.args, io.Discard, io.Discard)
		if err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("log %v: %v, want %q", x.args, err, x.want)
		}
	}
	if names, err := os.ReadDir(dir); err != nil || len(names) > 0 {
		t.Errorf("%v was made, %v", names, err)
	}
}

// TestHelp: who asks for help gets it as an answer and not as an error, a line for each
// flag; an error about arguments is one line that says where to look.
func TestHelp(t *testing.T) {
	for _, x := range []struct {
		args []string
		want string
	}{
		{[]string{"backup", "--help"}, "Usage:\n  quorate backup --from HOST:PORT "},
		{[]string{"backup", "-help"}, "\n  -p, --port PORT "},
		{[]string{"restore", "-h"}, "\n  --replace "},
		{[]string{"verify", "--help"}, "\n  --against HOST:PORT "},
		{[]string{"log", "--help"}, "\n  migrate  Convert a stopped node"},
		{[]string{"log", "dump", "-h"}, "Usage:\n  quorate log dump (--dir DIRECTORY "},
		{[]string{"log", "export", "--help"}, "\n  --out DIRECTORY "},
	} {
		c, _ := Find(x.args[0])
		var out strings.Builder
		if err := c.Run(context.Background(), x.args[1:], &out, io.Discard); err != nil || !strings.Contains(out.String(), x.want) {
			t.Errorf("%v: %v, no %q in\n%s", x.args, err, x.want, &out)
		}
	}
	for _, args := range [][]string{{"backup"}, {"backup", "--to"}, {"restore", "--from", "x"}, {"verify", "x"}, {"log"}, {"log", "dump"}, {"log", "migrate", "--x"},
		{"cluster"}, {"cluster", "status", "x"}, {"cluster", "remove"}, {"cluster", "remove", "a", "b"}, {"cluster", "replace", "a"}, {"cluster", "move", "--to", "x"}, {"cluster", "move", "1", "--cancel", "x"}, {"cluster", "rebalance", "--weight", "x"}, {"recover"}} {
		c, _ := Find(args[0])
		err := c.Run(context.Background(), args[1:], io.Discard, io.Discard)
		if err == nil || strings.Contains(err.Error(), "\n") || !strings.HasSuffix(err.Error(), ` --help")`) {
			t.Errorf("%v: %v", args, err)
		}
	}
}

// TestInterrupted: what a command happened to do when it was interrupted isn't what went wrong.
func TestInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	c, _ := Find("backup")
	err := c.Run(ctx, []string{"--from", "127.0.0.1:1", "--to", t.TempDir() + "/x"}, io.Discard, io.Discard)
	if err == nil || !strings.HasPrefix(err.Error(), "interrupted: quorate backup: ") {
		t.Error(err)
	}
}
