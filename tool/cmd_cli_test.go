package tool

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/quorate/quorate/tool/cli"
)

func TestParseCLI(t *testing.T) {
	defaults := cli.Options{Host: "127.0.0.1", Port: 6379, Repeat: 1, BetweenElements: "\n", BetweenReplies: "\n"}
	for line, change := range map[string]func(*cli.Options){
		"ping -h x":                        func(*cli.Options) {}, // behind the command all is the server's
		"-h x -p 7 -n 3 ping -h x":         func(o *cli.Options) { o.Host, o.Port, o.DB = "x", 7, 3 },
		"-u redis://me:pw@x:7/3 ping -h x": func(o *cli.Options) { o.Host, o.Port, o.DB, o.User, o.Password, o.Login = "x", 7, 3, "me", "pw", true },
		"-a pw --user me -c -e --raw ping -h x": func(o *cli.Options) {
			o.User, o.Password, o.Login, o.Redirect, o.Strict, o.Format = "me", "pw", true, true, true, cli.Raw
		},
	} {
		want := defaults
		change(&want)
		c, command, err := parseCLI(strings.Fields(line))
		if err != nil || !reflect.DeepEqual(c.Options, want) || strings.Join(command, " ") != "ping -h x" {
			t.Errorf("%s: %+v %q %v", line, c, command, err)
		}
	}
	for line, want := range map[string]string{
		"--bigkeys": "Redis's own", "--foo": "Unrecognized option", "-p": "Unrecognized option", "-p x": "Invalid server port.", "-n x": "-n needs a number", "-p 70000": "Invalid server port",
		"-u redis://me:secret@h/db": "-u needs a number", "--cacert f ping": "require --tls", "-c -s f ping": "exclusive", "-x -X t get": "exclusive",
	} {
		if _, _, err := parseCLI(strings.Fields(line)); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %q", line, err, want)
		}
	}
}

func TestEvalOf(t *testing.T) {
	file := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(file, []byte("return 1"), 0o600); err != nil {
		t.Fatal(err)
	}
	for line, want := range map[string]string{"": "EVAL return 1 0", "a b": "EVAL return 1 2 a b", "a , b ,": "EVAL return 1 1 a b ,", ", b": "EVAL return 1 0 b"} {
		if got, err := evalOf(file, strings.Fields(line)); err != nil || strings.Join(got, " ") != want {
			t.Errorf("%q: %q %v, want %q", line, got, err, want)
		}
	}
}
