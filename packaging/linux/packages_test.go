// Package linux has the packages for Linux, and this test of them.
package linux

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/config"
)

// build makes the packages of a program that does nothing, in a new directory.
func build(t *testing.T) (dist string) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("bash is not installed")
	}
	dist = t.TempDir()
	for _, name := range []string{"bin/linux-amd64/quorate", "share/man1/quorate.1", "share/man1/quorate-manager-database-create.1", "share/quorate.fish", "share/quorate.bash", "share/_quorate", "share/licenses.txt"} {
		path := filepath.Join(dist, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c := exec.Command("./build.sh")
	c.Env = append(os.Environ(), "DIST="+dist, "VERSION=1.2.3", "SOURCE_DATE_EPOCH=1700000000")
	if out, err := c.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dist
}

// member returns a member of a .deb, which is an archive of ar: a head of 60 bytes before each, and an even length.
func member(t *testing.T, deb []byte, name string) *tar.Reader {
	r := bytes.NewReader(deb[8:])
	for r.Len() > 0 {
		head := make([]byte, 60)
		if _, err := io.ReadFull(r, head); err != nil {
			t.Fatal(err)
		}
		size, err := strconv.Atoi(strings.TrimSpace(string(head[48:58])))
		if err != nil {
			t.Fatal(err)
		}
		data := make([]byte, size+size%2)
		if _, err := io.ReadFull(r, data); err != nil {
			t.Fatal(err)
		}
		if strings.TrimRight(string(head[:16]), " /") == name {
			z, err := gzip.NewReader(bytes.NewReader(data))
			if err != nil {
				t.Fatal(err)
			}
			return tar.NewReader(z)
		}
	}
	t.Fatalf("the package has no %s", name)
	return nil
}

// entries returns the content of each file, and a line with mode and owner of each entry.
func entries(t *testing.T, r *tar.Reader) (files map[string]string, lines []string) {
	files = map[string]string{}
	for {
		h, err := r.Next()
		if err == io.EOF {
			return files, lines
		}
		if err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		name := strings.TrimPrefix(h.Name, ".")
		files[name] = string(data)
		lines = append(lines, fmt.Sprintf("%o %s %s", h.Mode&0o7777, h.Uname, name))
	}
}

// TestPackages looks into the .deb: what it says of itself, whom its files belong to, and which of them are configuration.
func TestPackages(t *testing.T) {
	dist := build(t)
	deb, err := os.ReadFile(filepath.Join(dist, "quorate_1.2.3_amd64.deb"))
	if err != nil {
		t.Fatal(err)
	}
	control, _ := entries(t, member(t, deb, "control.tar.gz"))
	for _, line := range []string{"Package: quorate", "Version: 1.2.3", "Architecture: amd64", "Depends: adduser"} {
		if !strings.Contains(control["/control"], line+"\n") {
			t.Errorf("no %q in %s", line, control["/control"])
		}
	}
	if got := strings.TrimSpace(control["/conffiles"]); got != "/etc/quorate/redis.conf" {
		t.Errorf("configuration: %q", got)
	}
	for _, script := range []string{"/postinst", "/prerm", "/postrm"} {
		c := exec.Command("sh", "-n")
		c.Stdin = strings.NewReader(control[script])
		if out, err := c.CombinedOutput(); control[script] == "" || err != nil {
			t.Errorf("%s: %v, %s", script, err, out)
		}
	}
	files, lines := entries(t, member(t, deb, "data.tar.gz"))
	for _, want := range []string{
		"755 root /usr/bin/quorate", "644 root /usr/lib/systemd/system/quorate.service", "750 quorate /etc/quorate/",
		"0 root /usr/lib/quorate/rladmin", "0 root /usr/lib/quorate/crdb-cli", "644 root /usr/lib/systemd/system/quorate-manager.service", "644 root /usr/lib/systemd/system/quorate-databases.service",
		"640 quorate /etc/quorate/redis.conf",
		"700 quorate /var/lib/quorate/", "644 root /usr/share/man/man1/quorate.1.gz", "644 root /usr/share/doc/quorate/copyright",
		"644 root /usr/share/doc/quorate/docs/install.md", "755 root /usr/share/doc/quorate/scripts/gen-certs.sh", "644 root /usr/share/bash-completion/completions/quorate",
		"644 root /usr/share/man/man1/quorate-manager-database-create.1.gz", "644 root /usr/share/fish/vendor_completions.d/quorate.fish",
	} {
		if !slices.Contains(lines, want) {
			t.Errorf("no %q in\n%s", want, strings.Join(lines, "\n"))
		}
	}
	if unit := files["/usr/lib/systemd/system/quorate.service"]; !strings.Contains(unit, "ExecStart=/usr/bin/quorate /etc/quorate/redis.conf ") {
		t.Errorf("the unit starts something else:\n%s", unit)
	}
	if unit := files["/usr/lib/systemd/system/quorate-manager.service"]; !strings.Contains(unit, "ExecStart=/usr/bin/quorate manager ") || !strings.Contains(unit, "KillMode=process\n") {
		t.Errorf("the manager's unit starts something else, or ends databases:\n%s", unit)
	}

	documents(t, files)

	again := build(t)
	for _, name := range []string{"quorate_1.2.3_amd64.deb", "quorate-1.2.3-1.x86_64.rpm"} {
		a, errA := os.ReadFile(filepath.Join(dist, name))
		b, errB := os.ReadFile(filepath.Join(again, name))
		if errA != nil || errB != nil || !bytes.Equal(a, b) {
			t.Errorf("%s is another one the second time: %v, %v", name, errA, errB)
		}
	}
}

var (
	linkForm = regexp.MustCompile(`\]\(([^):#]+)`)
	nameForm = regexp.MustCompile("`((?:scripts|packaging)/[a-z./-]+)")
)

// documents fails for what a page in the package leads to, or tells people to use, and the package doesn't have.
func documents(t *testing.T, files map[string]string) {
	t.Helper()
	const dir = "/usr/share/doc/quorate"
	// These are for a clone, as the pages say, and the unit is where systemd looks for it.
	elsewhere := []string{"scripts/cluster.sh", "scripts/manager.sh", "scripts/busy.sh", "packaging/test/deb.sh", "packaging/quorate.service"}
	for page, text := range files {
		if !strings.HasPrefix(page, dir) || !strings.HasSuffix(page, ".md") {
			continue
		}
		for _, m := range linkForm.FindAllStringSubmatch(text, -1) {
			if _, ok := files[path.Join(path.Dir(page), m[1])]; !ok && !strings.HasPrefix(m[1], "http") {
				t.Errorf("%s leads to %s", page, m[1])
			}
		}
		for _, m := range nameForm.FindAllStringSubmatch(text, -1) {
			if _, ok := files[path.Join(dir, m[1])]; !ok && !slices.Contains(elsewhere, m[1]) {
				t.Errorf("%s names %s", page, m[1])
			}
		}
	}
	if files[dir+"/docs/install.md"] == "" || files[dir+"/README.md"] == "" {
		t.Error("pages are missing")
	}
}

// TestConfiguration: strangers don't reach a server that was only installed.
func TestConfiguration(t *testing.T) {
	text, err := os.ReadFile("../redis.conf")
	if err != nil {
		t.Fatal(err)
	}
	here := bytes.Replace(text, []byte("dir /var/lib/quorate\n"), []byte("dir ./\n"), 1) // a server checks that it is there
	c, err := config.Load(config.Invocation{Stdin: true}, bytes.NewReader(here), config.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if s := c.Current(); !s.ProtectedMode || !slices.Equal(s.Bind, []string{"127.0.0.1", "-::1"}) {
		t.Errorf("protected-mode %v, bind %q", s.ProtectedMode, s.Bind)
	}
}
