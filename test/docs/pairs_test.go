package docs

import (
	"regexp"
	"testing"
)

// pairs are facts that stand in two files. The first group of each expression, at its first place, is the fact.
var pairs = []struct{ file, fact, other, same string }{
	// Versions.
	{"README.md", `You need Go (\d+\.\d+)`, "go.mod", `(?m)^go (\d+\.\d+)`},
	{"README.md", `To a client it is Redis (\d+\.\d+)`, "internal/version/version.go", `const Redis = "(\d+\.\d+)`},
	{"packaging/linux/nfpm.yaml", `Quorate appears to clients as Redis (\d+\.\d+)`, "internal/version/version.go", `const Redis = "(\d+\.\d+)`},
	{"packaging/pages/quorate.1.tmpl", `To a client Quorate is Redis (\d+\.\d+)`, "internal/version/version.go", `const Redis = "(\d+\.\d+)`},
	{"docs/divergence.md", `says that it is Redis (\d+\.\d+\.\d+)`, "internal/version/version.go", `const Redis = "(.*)"`},
	{"packaging/helm/quorate/Chart.yaml", `(?m)^version: (.*)$`, "internal/version/version.go", `const Number = "(.*)"`},
	{"packaging/helm/quorate/Chart.yaml", `(?m)^appVersion: (.*)$`, "internal/version/version.go", `const Number = "(.*)"`},
	// What one types.
	{"docs/install.md", "`apt install \\./(\\w+)_\\*_amd64\\.deb`", "packaging/linux/nfpm.yaml", `(?m)^name: (.*)$`},
	{"docs/install.md", "`dnf install \\./(\\w+)-\\*\\.x86_64\\.rpm`", "packaging/linux/nfpm.yaml", `(?m)^name: (.*)$`},
	{"docs/install.md", "`dnf install [^`]*`, `systemctl enable --now (\\w+)`", "packaging/linux/nfpm.yaml", `systemd/system/(\w+)\.service`},
	{"docs/install.md", `tls-cert-file /etc/quorate/(\S+)`, "scripts/gen-certs.sh", `--tls-cert-file \$dir/(\S+)`},
	{"docs/install.md", "`(LimitNOFILE=\\d+)`", "packaging/quorate.service", `(?m)^(LimitNOFILE=\d+)$`},
	// Ports.
	{"README.md", `The nodes listen on 127\.0\.0\.1:(\d+)`, "scripts/cluster.sh", `default_port=(\d+)`},
	{"docs/manager.md", `(?m)^\| (\d+) \| you, with HTTPS`, "manager/machine/join.go", `const APIPort = (\d+)`},
	{"docs/manager.md", `(?m)^\| (\d+)-\d+ \| clients`, "manager/state/database.go", `FirstPort = (\d+)`},
	{"docs/manager.md", `(?m)^\| \d+-(\d+) \| clients`, "manager/state/database.go", `LastPort  = (\d+)`},
	{"docs/manager.md", `After (\d+) wrong passwords`, "manager/state/lockout.go", `Threshold: (\d+)`},
}

// TestPairs: what stands in two files is the same in both.
func TestPairs(t *testing.T) {
	find := func(file, form string) string {
		m := regexp.MustCompile(form).FindStringSubmatch(read(t, file))
		if m == nil {
			t.Errorf("%s has no %s: if the text is another one now, so must be this test", file, form)
			return ""
		}
		return m[1]
	}
	for _, p := range pairs {
		if one, other := find(p.file, p.fact), find(p.other, p.same); one != other {
			t.Errorf("%s has %q, and %s %q", p.file, one, p.other, other)
		}
	}
}
