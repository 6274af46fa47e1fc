// Pages writes the manual pages and the completion scripts of the packages into a directory:
//
//	go run ./packaging/pages DIR
//
// The pages, one for each command, go into DIR/man1. They are generated from the command tree and
// the table of directives.
package main

import (
	"bytes"
	"context"
	"embed"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"text/template"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/version"
	"github.com/quorate/quorate/tool"
)

//go:embed *.tmpl
var templates embed.FS

// manual is the data of one manual page.
type manual struct {
	tool.Description
	Version    string
	Directives []config.Info // those that have an effect
}

// completionFiles are the names that each shell expects for its script.
var completionFiles = map[string]string{"bash": "quorate.bash", "zsh": "_quorate", "fish": "quorate.fish"}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "pages:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("name the directory to write to")
	}
	pages, err := render()
	if err != nil {
		return err
	}
	if err := os.Mkdir(filepath.Join(args[0], "man1"), 0o755); err != nil && !os.IsExist(err) {
		return err
	}
	for name, text := range pages {
		if err := os.WriteFile(filepath.Join(args[0], name), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}

// render returns the files by their paths.
func render() (map[string][]byte, error) {
	all, err := template.New("").Funcs(template.FuncMap{
		"roff": roff, "paragraphs": paragraphs, "page": page, "parent": parent, "upper": strings.ToUpper,
	}).ParseFS(templates, "*.tmpl")
	if err != nil {
		return nil, err
	}
	m := manual{Version: version.Number}
	for _, d := range (&config.Options{}).Describe() {
		if !d.DefaultOnly && !d.Cosmetic && !d.Foreign {
			m.Directives = append(m.Directives, d)
		}
	}
	files := map[string][]byte{}
	for _, m.Description = range tool.Program().All() {
		name := "command.tmpl"
		if m.Name == "" {
			name = "quorate.1.tmpl"
		}
		var b bytes.Buffer
		if err := all.ExecuteTemplate(&b, name, m); err != nil {
			return nil, err
		}
		files["man1/"+page(m.Name)+".1"] = b.Bytes()
	}
	completion, _ := tool.Find("completion")
	for shell, name := range completionFiles {
		var b bytes.Buffer
		if err := completion.Run(context.Background(), []string{shell}, &b, io.Discard); err != nil {
			return nil, err
		}
		files[name] = b.Bytes()
	}
	return files, nil
}

// page returns the name of a command's manual page, such as quorate-cluster-add.
func page(command string) string { return strings.Join(strings.Fields("quorate "+command), "-") }

// parent returns the command above a command, or "" for the program itself.
func parent(command string) string { return command[:max(0, strings.LastIndexByte(command, ' '))] }

// paragraphs converts the details of a command. Indented paragraphs keep their layout.
func paragraphs(text string) string {
	var b strings.Builder
	for p := range strings.SplitSeq(text, "\n\n") {
		if strings.HasPrefix(p, " ") {
			b.WriteString(".PP\n.nf\n" + roff(p) + "\n.fi\n")
		} else if p != "" {
			b.WriteString(".PP\n" + roff(p) + "\n")
		}
	}
	return b.String()
}

// roff escapes text for a manual page, so that commands can be copied from it and no line is taken
// for a request.
func roff(text string) string {
	escape := strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "~", `\(ti`, "\n.", "\n\\&.")
	return escape.Replace("\n" + text)[1:]
}
