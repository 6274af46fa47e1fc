package compat

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/admin"
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/transport"
)

// example is a valid call of a command; see testdata/acl/examples.txt.
type example struct {
	args  []string
	spec  *command.Spec
	form  bool // only the reply's form can be compared
	never bool // runs only where it is refused
	newer bool // redis-server 7.0.15 doesn't have it
}

func (e *example) String() string { return quoted(e.args) }

// quoted writes arguments as they are typed into redis-cli.
func quoted(args []string) string {
	words := make([]string, len(args))
	for i, a := range args {
		words[i] = a
		if a == "" || strings.ContainsFunc(a, func(c rune) bool { return c <= ' ' || c >= 0x7f || c == '"' || c == '\\' }) {
			words[i] = escaped(a)
		}
	}
	return strings.Join(words, " ")
}

func aclTable() *transport.Table { return transport.NewTable((&admin.Admin{}).Commands()...) }

// readExamples returns the examples and the commands that make their data. It fails the
// test for a command without any.
func readExamples(t *testing.T) (all []example, data [][]string) {
	t.Helper()
	text, err := os.ReadFile("testdata/acl/examples.txt")
	if err != nil {
		t.Fatal(err)
	}
	table, seen := aclTable(), map[*command.Spec]bool{}
	for n, line := range strings.Split(string(text), "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		line, newer := strings.CutPrefix(line, "@ ")
		mark := byte(0)
		if strings.IndexByte("+~!", line[0]) >= 0 {
			mark, line = line[0], line[2:]
		}
		args, err := config.Split(line)
		if err != nil {
			t.Fatalf("examples.txt:%d: %v", n+1, err)
		}
		if mark == '+' {
			data = append(data, args)
			continue
		}
		node := table.Find([]byte(args[0]))
		if node != nil && node.IsContainer() && len(args) > 1 {
			node = node.Sub([]byte(args[1]))
		}
		if node == nil || !node.Spec.ArityOK(len(args)) {
			t.Fatalf("examples.txt:%d: no such command, or another number of arguments: %s", n+1, line)
		}
		seen[node.Spec] = true
		all = append(all, example{args: args, spec: node.Spec, form: mark == '~', never: mark == '!', newer: newer})
	}
	for _, n := range table.All() {
		if !n.IsContainer() || n.Spec.Arity == -1 { // COMMAND is both
			if !seen[n.Spec] {
				t.Errorf("%s has no example in testdata/acl/examples.txt", n.Spec.FullName())
			}
		}
		for _, sub := range n.Spec.Subs {
			if sub.Name == "MAINT_NOTIFICATIONS" {
				continue // a node alone, as here, knows it no more than redis-server does
			}
			if !seen[sub] {
				t.Errorf("%s has no example in testdata/acl/examples.txt", sub.FullName())
			}
		}
	}
	return all, data
}

// permission is what a user may do in some cells of the matrix.
type permission struct {
	rules  string
	denies bool // surely
	plain  bool // direct calls are enough
}

// permissions returns the rules to try an example with: everything, exactly what it
// needs, and for each part of that all but this part.
func permissions(e *example) (out []permission) {
	raw := make([][]byte, len(e.args))
	for i, a := range e.args {
		raw[i] = []byte(a)
	}
	uses, _ := e.spec.AppendKeyUses(nil, raw)
	type use struct {
		key         string
		read, write bool
	}
	var keys []use
	for _, u := range uses {
		i := slices.IndexFunc(keys, func(k use) bool { return k.key == e.args[u.Index] })
		if i < 0 {
			i = len(keys)
			keys = append(keys, use{key: e.args[u.Index]})
		}
		keys[i].read = keys[i].read || u.Flags&command.KeyAccess != 0
		keys[i].write = keys[i].write || u.Flags&(command.KeyInsert|command.KeyDelete|command.KeyUpdate) != 0
	}
	name := e.spec.FullName()
	add := func(rules string) { out = append(out, permission{rules: rules}) }
	plain := func(denies bool, rules string) { out = append(out, permission{rules, denies, true}) }
	denied := func(rules string) { out = append(out, permission{rules: rules, denies: true}) }

	const all = "~* &* +@all"
	add(all)
	denied(all + " -" + name)
	if p := e.spec.Parent(); p != nil {
		plain(true, all+" -"+strings.ToLower(p.Name))
		plain(false, "~* &* -@all +"+strings.ToLower(p.Name))
	} else if len(e.args) > 1 && len(e.spec.Subs) == 0 && len(keys) == 0 && !strings.Contains(e.args[1], " ") {
		plain(false, "~* &* -@all +"+name+"|"+strings.ToLower(e.args[1]))
		plain(true, "~* &* -@all +"+name+"|other")
	}
	for _, c := range e.spec.Categories().Names() {
		plain(true, all+" -@"+c)
		plain(false, "~* &* -@all +@"+c)
	}
	// exactly returns the patterns of all keys, but that only may be used for key i.
	exactly := func(only string, i int) string {
		var words []string
		for n, k := range keys {
			may := map[[2]bool]string{{true, true}: "~", {true, false}: "%R~", {false, true}: "%W~", {false, false}: "~"}[[2]bool{k.read, k.write}]
			if n == i {
				may = only
			}
			if may != "" {
				words = append(words, may+k.key)
			}
		}
		return strings.Join(words, " ")
	}
	if len(keys) > 0 {
		add(exactly("", -1) + " &* -@all +" + name)
		plain(false, "-@all (+"+name+" "+exactly("", -1)+" &*)")
		plain(false, "~* &* -@all +ping (+"+name+" &*)")
	}
	for i := range keys {
		for _, only := range []string{"", "%R~", "%W~"} {
			add(strings.TrimSpace(exactly(only, i) + " &* +@all"))
		}
	}
	if e.spec.Flags.Has(command.PubSub) || e.spec.Group == "scripting" {
		add("~* +@all &other")
		add("~* +@all &ch")
		plain(false, "~* -@all +ping (+"+name+" &ch)")
		plain(false, "~* +@all (&ch)")
	}
	return out
}
