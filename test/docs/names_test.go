package docs

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/tool"
)

// names are those that pages can write, and that the repository has: each with what it names.
type names map[string]string

// repository finds all names that this test knows: directives, targets of make, tests, fields of INFO and metrics. Commands are in words.
func repository(t *testing.T) (known names, words map[string]tool.Description) {
	known = names{}
	for _, d := range (&config.Options{}).Describe() {
		for _, name := range append(d.Aliases, d.Name) {
			known[name] = "directive"
		}
	}
	for _, m := range regexp.MustCompile(`(?m)^([a-z0-9-]+):`).FindAllStringSubmatch(read(t, "Makefile"), -1) {
		known["make "+m[1]] = "target"
	}
	defined := regexp.MustCompile(`(?m)^func (Test[A-Z]\w+)\(|"(quorate_[a-z_]+)|\.(?:Bool|Int|Int64|Uint|String|Duration|Float64|Func)(?:Var)?\((?:&[\w.]+, )?"([a-z][\w.-]*)",|"([a-z]+(?:-[a-z]+)+)"|serverDesc\("([a-z_]+)"`)
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || path.Ext(name) != ".go" {
			return err
		}
		for _, m := range defined.FindAllStringSubmatch(read(t, name), -1) {
			switch {
			case m[1] != "":
				known[m[1]] = "test"
			case m[2] != "" && !strings.HasSuffix(name, "_test.go"):
				known[m[2]] = "field"
			case m[3] != "":
				known["./"+path.Dir(name)+" -"+m[3]] = "flag"
			case m[4] != "" && !strings.HasSuffix(name, "_test.go"):
				known[m[4]] = "word" // a state, a file, a word of Sentinel
			case m[5] != "":
				known["quorate_"+m[5]] = "field" // package metrics adds the prefix
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	tools, err := tool.Describe()
	if err != nil {
		t.Fatal(err)
	}
	words = map[string]tool.Description{}
	var add func([]tool.Description)
	add = func(all []tool.Description) {
		for _, d := range all {
			words[d.Name] = d
			for _, alias := range d.Aliases {
				words[d.Name[:strings.LastIndexByte(d.Name, ' ')+1]+alias] = d
			}
			for _, o := range d.Options {
				known[o.Name] = "option"
			}
			add(d.Words)
		}
	}
	add(tools)
	return known, words
}

var (
	codeForm    = regexp.MustCompile("(?s)```.*?\n```|`[^`\n]+`")
	fenceForm   = regexp.MustCompile("^```.*\n|\n```$|^`|`$")
	commandForm = regexp.MustCompile(`(?m)(?:^|  |\./|bin/|-- |CONTAINER |=\S+ )quorate((?: +[^\s|;&)]+)+)`)
	goForm      = regexp.MustCompile(`go (?:run|test) (\./[\w./]+)((?: +(?:'[^']*'|[^\s|;&)]+))*)`)
	optionForm  = regexp.MustCompile(`(?:^|\s)(--?[a-zA-Z][\w.-]*)`)
	fileForm    = regexp.MustCompile(`(?:^|\s)((?:docs|scripts|packaging|test|internal|fsm|store|node)/[\w./-]*\w)`)
	makeForm    = regexp.MustCompile(`(?m)^make [a-z0-9-]+`)
	nameForm    = regexp.MustCompile(`\b(?:quorate_[a-z_]*[a-z]\b|Test[A-Z]\w+)`)
	familyForm  = regexp.MustCompile(`^([a-z]+) [a-z]+$`)
	lineForm    = regexp.MustCompile(`(?m)(?:^ *(?:--)?|(?i:config [gs]et) )([a-z]+(?:-[a-z]+)+)(?:$|[ =])`) // a directive, as in a file or behind the program
)

// notOurs look like directives of ours. The rest of them begins with "redis-" or "valkey-".
var notOurs = strings.Fields("apt-get quorate-manager add-node del-node client-suites quorate-other from-literal cluster-slave age-keygen ssh-keygen ssh-rsa " +
	"default-server on-marked-down")

// strangers returns what a piece of code names and the repository doesn't have.
func strangers(code string, known names, words map[string]tool.Description) (none []string) {
	for _, m := range commandForm.FindAllStringSubmatch(code, -1) {
		if s := unknownCommand(strings.Fields(m[1]), known, words); s != "" {
			none = append(none, s)
		}
	}
	for _, m := range goForm.FindAllStringSubmatch(code, -1) {
		if _, err := os.Stat(filepath.Join(root, m[1])); err != nil {
			none = append(none, m[1])
		}
		for _, o := range optionForm.FindAllStringSubmatch(m[2], -1) {
			general := []string{"-run", "-v", "-timeout", "-count", "-race", "-args", "-tags", "-help"} // of go test
			if known[m[1]+" "+o[1]] == "" && !slices.Contains(general, o[1]) {
				none = append(none, m[1]+" "+o[1])
			}
		}
	}
	for _, m := range fileForm.FindAllStringSubmatch(code, -1) {
		if _, err := os.Stat(filepath.Join(root, m[1])); err != nil && !strings.Contains(m[1], "/GROUP/") {
			none = append(none, m[1])
		}
	}
	for _, m := range makeForm.FindAllString(code, -1) {
		if known[m] == "" {
			none = append(none, m)
		}
	}
	for _, m := range nameForm.FindAllString(code, -1) {
		begins := false // -run TestLater has all tests that begin so
		for name := range known {
			begins = begins || strings.HasPrefix(name, m)
		}
		if !begins {
			none = append(none, m)
		}
	}
	for _, m := range lineForm.FindAllStringSubmatch(code, -1) {
		if known[m[1]] == "" && known["--"+m[1]] == "" && !strings.HasPrefix(m[1], "redis-") && !strings.HasPrefix(m[1], "valkey-") && !slices.Contains(notOurs, m[1]) {
			none = append(none, m[1])
		}
	}
	return none
}

// unknownCommand returns the word or option behind "quorate" that the program doesn't know, if there is one.
func unknownCommand(args []string, known names, words map[string]tool.Description) string {
	name := ""
	for len(args) > 0 && words[strings.TrimSpace(name+" "+args[0])].Name != "" {
		name, args = words[strings.TrimSpace(name+" "+args[0])].Name, args[1:]
	}
	d := words[name]
	if len(d.Words) > 0 && len(args) > 0 && regexp.MustCompile(`^[a-z]+$`).MatchString(args[0]) {
		return name + " " + args[0]
	}
	for _, a := range args {
		option, _, _ := strings.Cut(a, "=")
		if option == "..." { // which stand for a word that has the options
			return ""
		}
		if a == "--" && name == "lock" { // the rest belongs to another program
			return ""
		}
		if !strings.HasPrefix(option, "--") || option == "--help" {
			continue
		}
		own := name == "" && (known[option[2:]] == "directive" || option == "--sentinel" || option == "--version")
		if !own && !slices.ContainsFunc(d.Options, func(o tool.Option) bool { return o.Name == option }) {
			return strings.TrimSpace("quorate "+name) + " " + option
		}
	}
	return ""
}

// tableCommands returns the commands of tables that have "quorate cluster ..." above a column, and in it what takes the place of the dots.
// Behind "database list" in a cell, "create" is another word of "database".
func tableCommands(page string) (all []string) {
	var heads []string
	for line := range strings.Lines(page) {
		cells := strings.Split(line, "|")
		if len(cells) < 3 {
			heads = nil
			continue
		}
		if heads == nil {
			heads = cells
			continue
		}
		for i, cell := range cells[:min(len(cells), len(heads))] {
			before, _, dots := strings.Cut(strings.Trim(heads[i], " `"), " ...")
			if !dots || !strings.HasPrefix(before, "quorate ") {
				continue
			}
			family := before
			for _, code := range codeForm.FindAllString(cell, -1) {
				code = strings.Trim(code, "`")
				if code[0] == '-' {
					continue // an option of the one before
				}
				all = append(all, family+" "+code)
				if m := familyForm.FindStringSubmatch(code); m != nil {
					family += " " + m[1]
				}
			}
		}
	}
	return all
}

// TestNames: the commands, options, directives, fields, files, targets and tests that pages name are there.
func TestNames(t *testing.T) {
	known, words := repository(t)
	found := 0
	for name, page := range manual(t) {
		for _, code := range codeForm.FindAllString(page, -1) {
			found++
			for _, s := range strangers(fenceForm.ReplaceAllString(code, ""), known, words) {
				t.Errorf("%s: there is no %s", name, s)
			}
		}
		for _, code := range tableCommands(page) {
			for _, s := range strangers(code, known, words) {
				t.Errorf("%s: there is no %s", name, s)
			}
		}
	}
	if found < 1000 {
		t.Errorf("only %d pieces of code were found", found)
	}
	for code, want := range map[string]string{
		"quorate cluster status --sever A": "quorate cluster status --sever", "quorate cluster stats": "cluster stats", "quorate verfy --from A": "quorate --from",
		"quorate-once-tll 5": "quorate-once-tll", "redis-cli config set tls-clustre yes": "tls-clustre", "make jepson": "make jepson", "go test ./test/clients -run TestUnheardOf -chnges 4": "./test/clients -chnges TestUnheardOf",
		"scripts/gen-cert.sh DIR": "scripts/gen-cert.sh", "quorate_completed:yes": "quorate_completed", "quorate a.conf --port 1 --prot 2": "quorate --prot",
		"kubectl exec quorate-0 -- quorate cluster rebalance --dry-run": "", "quorate-once-ttl 5": "", "make jepsen": "",
	} {
		if got := strings.Join(strangers(code, known, words), " "); got != want {
			t.Errorf("%s: %q, want %q", code, got, want)
		}
	}
}
