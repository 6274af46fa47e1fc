package clients

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/flaky"
)

var silentPython = flag.String("clients.python", "/usr/bin/python3",
	"the Python whose redis-py TestSilentPrimary uses")

// commandLines maps the names of client programs to the commands that start them.
type commandLines map[string][]string

// These templates turn the manual's code, which defines db, into a program that keeps writing.
const (
	goWriter = `package main
import ("context"; "fmt"; "net"; "os"; "time"; "github.com/redis/go-redis/v9")
var _ net.Dialer
func main() {
	%s
	for range time.Tick(200 * time.Millisecond) {
		if err := db.Set(context.Background(), "key", 1, 0).Err(); err != nil {
			fmt.Println(err)
		} else {
			fmt.Println("wrote")
		}
	}
}`
	pythonWriter = `import os, time
%s
while True:
    try:
        db.set("key", 1)
        print("wrote")
    except Exception as error:
        print(repr(error))
    time.sleep(0.2)`
	nodeWriter = `%s
for (;;) {
  console.log(await db.set("key", 1).then(() => "wrote", String));
  await new Promise((resolve) => setTimeout(resolve, 200));
}`
)

// manualSections maps each mode to its heading in docs/clients.md.
var manualSections = map[string]string{
	"sentinel": "Plain mode through Sentinel",
	"cluster":  "Cluster mode",
}

// silentPrograms prepares the clients of TestSilentPrimary for each mode. It skips a subtest for
// each library that is not available.
func silentPrograms(t *testing.T) map[string]commandLines {
	dir := t.TempDir()
	examples, err := filepath.Abs("../../docs/examples")
	flaky.Must(t, err)
	programs := map[string]commandLines{"sentinel": {}, "cluster": {}}
	source := func(t *testing.T, name, template, code string) string {
		path := filepath.Join(dir, name)
		flaky.Must(t, os.WriteFile(path, fmt.Appendf(nil, template, code), 0o644))
		return path
	}
	t.Run("go-redis", func(t *testing.T) {
		for mode := range programs {
			file := source(t, mode+".go", goWriter, manualCode(t, mode, "go", `os.Getenv("HOST$1")`))
			programs[mode]["go-redis"] = []string{buildProgram(t, file, dir)}
		}
		binary := buildProgram(t, examples+"/go", dir)
		programs["sentinel"]["go-redis-example"] = []string{binary, "register", "go"}
	})
	t.Run("redis-py", func(t *testing.T) {
		python := *silentPython
		const check = "import redis; print(redis.VERSION >= (4, 4), redis.__version__)"
		out, err := exec.Command(python, "-c", check).Output()
		if err != nil {
			t.Skip("no Python with redis-py (Debian: python3-redis)")
		}
		recent, version, _ := strings.Cut(strings.TrimSpace(string(out)), " ")
		for mode := range programs {
			if mode == "cluster" && recent != "True" {
				t.Logf("omitting cluster mode, for which redis-py %s is too old", version)
				continue
			}
			code := manualCode(t, mode, "python", `os.getenv("HOST$1")`)
			programs[mode]["redis-py"] = []string{python, "-uB", source(t, mode+".py", pythonWriter, code)}
		}
		register := examples + "/python/register.py"
		programs["sentinel"]["redis-py-example"] = []string{python, "-uB", register, "python"}
	})
	t.Run("ioredis", func(t *testing.T) {
		libraries, err := nodeLibraries(t)
		if err != nil {
			t.Skip(err)
		}
		flaky.Must(t, errors.Join(os.Symlink(libraries+"/node_modules", dir+"/node_modules"),
			os.CopyFS(dir+"/node", os.DirFS(examples+"/node"))))
		for mode := range programs {
			code := manualCode(t, mode, "js", "process.env.HOST$1")
			programs[mode]["ioredis"] = []string{"node", source(t, mode+".mjs", nodeWriter, code)}
		}
		programs["sentinel"]["ioredis-example"] = []string{"node", dir + "/node/register.mjs", "node"}
	})
	return programs
}

// manualCode returns the manual's connection code with an empty password. The expression host
// replaces the address of node number $1.
func manualCode(t *testing.T, mode, language, host string) string {
	manual, err := os.ReadFile("../../docs/clients.md")
	flaky.Must(t, err)
	_, section, _ := strings.Cut(string(manual), "### "+manualSections[mode]+"\n")
	_, code, _ := strings.Cut(section, "```"+language+"\n")
	code, _, found := strings.Cut(code, "```")
	if !found {
		t.Fatalf("the manual has no %s code under %q", language, manualSections[mode])
	}
	code = strings.ReplaceAll(code, "a-long-password", "")
	return regexp.MustCompile(`"10\.77\.0\.(\d)`).ReplaceAllString(code, host+`+"`)
}

// buildProgram compiles a Go file or package into dir, and returns the path of the program.
func buildProgram(t *testing.T, source, dir string) string {
	binary := filepath.Join(dir, filepath.Base(source)+".bin")
	build := exec.Command("go", "build", "-ldflags=-s", "-o", binary, source)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("go build: %v\n%s", err, out)
	}
	return binary
}
