package main

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

// TestImage builds the image of the Dockerfile with a file in the place of the program, twice.
func TestImage(t *testing.T) {
	made := func() (v1.Image, string) {
		dir := t.TempDir()
		program, tree, out := filepath.Join(dir, "program"), filepath.Join(dir, "tree"), filepath.Join(dir, "out.tar")
		tags := []string{"example.org/quorate:1.2.3", "example.org/quorate:latest"}
		for _, file := range []string{program, program + ".ca", program + ".ca.copyright"} {
			if err := os.WriteFile(file, []byte("program"), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		if text, err := exec.Command("./tree.sh", program, program, program, tree).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, text)
		}
		if err := build("../../Dockerfile", tree, "arm64", "1.2.3", tags, out, time.Unix(1e9, 0).UTC()); err != nil {
			t.Fatal(err)
		}
		tag, err := name.NewTag(tags[1])
		if err != nil {
			t.Fatal(err)
		}
		image, err := tarball.ImageFromPath(out, &tag)
		if err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(out)
		if err != nil {
			t.Fatal(err)
		}
		return image, string(text)
	}
	image, text := made()
	if _, again := made(); again != text {
		t.Error("the second image has other bytes")
	}
	file, err := image.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	c := file.Config
	got := []any{file.Architecture, c.User, c.WorkingDir, c.Entrypoint, c.Cmd, c.Healthcheck.Test, c.Healthcheck.Timeout, c.Labels["org.opencontainers.image.version"]}
	want := []any{"arm64", "999:999", "/data", []string{"docker-entrypoint.sh"}, []string{"redis-server"}, []string{"CMD", "redis-cli", "ping"}, 5 * time.Second, "1.2.3"}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
	owners, modes := map[string]int{}, map[string]int64{}
	files := mutate.Extract(image)
	defer files.Close()
	for r := tar.NewReader(files); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		owners[h.Name], modes[h.Name] = h.Uid, h.Mode
	}
	if uid, there := owners["data"]; !there || uid != 999 {
		t.Errorf("/data belongs to %d: %v", uid, owners)
	}
	if mode := modes["usr/local/bin/docker-entrypoint.sh"]; mode != 0o4755 {
		t.Errorf("docker-entrypoint.sh has mode %o: it can't take over a directory", mode)
	}
	if mode := modes["etc/ssl/certs/ca-certificates.crt"]; mode != 0o644 {
		t.Errorf("the CA certificates are missing or unreadable: mode %o", mode)
	}
	if uid, there := owners["usr/local/bin/redis-cli"]; !there || uid != 0 {
		t.Errorf("redis-cli belongs to %d: %v", uid, owners)
	}
}

// TestParse: what this program would leave out of the image is an error.
func TestParse(t *testing.T) {
	for text, want := range map[string]string{
		"FROM x\n": "FROM scratch", "\nFROM scratch\nRUN true\n": "RUN", "\nFROM scratch\nCMD redis-server\n": "invalid character",
		"\nFROM scratch\nENV A=b\n": "NAME=", "\nFROM scratch\nCOPY . /\n": "only files of /image", "\nFROM scratch\nHEALTHCHECK --x=1 CMD [\"a\"]\n": "--x",
	} {
		if _, err := parse(text, map[string]string{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
