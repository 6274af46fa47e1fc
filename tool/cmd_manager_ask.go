package tool

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

// askFlags are those that all of them have.
type askFlags struct {
	*call
	remote.Access
	dir             *string
	ask, json, wait bool
	fresh           bool // the administrator's password is a new one
	typed           string
}

func newAskFlags(c *call) *askFlags {
	f := &askFlags{call: c}
	f.dir = managerDirFlag(f.call)
	f.StringVar(&f.Server, "server", os.Getenv("QUORATE_MANAGER_SERVER"), "Connect to the manager at `URL` (https://HOST:9443), or set QUORATE_MANAGER_SERVER. The default is the local manager, which needs no password from the system user that runs it")
	f.StringVar(&f.User, "user", os.Getenv("QUORATE_MANAGER_USER"), "Log in as the user with this `email` address or name, or set QUORATE_MANAGER_USER")
	f.StringVar(&f.typed, "password", "", "Log in with this `password`. Other users of this machine may see it, so prefer --askpass or QUORATE_MANAGER_PASSWORD")
	f.BoolVar(&f.ask, "askpass", false, askpassUsage)
	f.StringVar(&f.CAFile, "cacert", os.Getenv("QUORATE_MANAGER_CACERT"), "Verify the manager with the CA certificate in `FILE` (ca.pem in a manager's directory), or set QUORATE_MANAGER_CACERT")
	f.BoolVar(&f.Insecure, "insecure", false, "Do not verify the manager's certificate. An attacker on the network can then read the password")
	f.BoolVar(&f.json, "json", false, "Print the API's response as JSON")
	f.markConnection("dir", "server", "user", "password", "askpass", "cacert", "insecure")
	return f
}

// waits adds the flag of commands that take time.
func (f *askFlags) waits() {
	f.BoolVar(&f.wait, "wait", true, "Wait until the operation has finished (the default). With --wait=false, return once it is accepted")
}

// client returns how the manager that the flags name is asked. With login a user is needed in any case.
func (f *askFlags) client(ctx context.Context, login bool) (*remote.Client, error) {
	f.Dir, f.Password = *f.dir, os.Getenv("QUORATE_MANAGER_PASSWORD")
	if f.typed != "" {
		f.Password = strings.Clone(f.typed)
		hide([]string{f.typed})
		fmt.Fprintln(f.progress, strings.ReplaceAll(passwordWarning, "REDISCLI_AUTH", "QUORATE_MANAGER_PASSWORD"))
	}
	if f.ask {
		var err error
		if f.Password, err = readPassword(ctx, f.progress, cmp.Or(f.User, "the administrator"), f.fresh); err != nil {
			return nil, err
		}
	}
	if (login || f.Server != "") && (f.User == "" || f.Password == "") {
		return nil, errors.New("this command needs a login: pass --user NAME and --askpass")
	}
	return remote.Open(f.Access)
}

// failed is how all of them end. What a manager refuses comes with what can be done about it.
func (f *askFlags) failed(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("quorate %s: %w", f.Name(), inOurWords{remote.WithNext(err)})
}

// inOurWords is an error of a manager whose text says machine for one.
type inOurWords struct{ error }

func (e inOurWords) Error() string { return remote.InOurWords(e.error.Error()) }
func (e inOurWords) Unwrap() error { return e.error }

func (f *askFlags) tell(text string) { fmt.Fprintln(f.progress, remote.InOurWords(text)) }

// answer prints text. With --json it prints the resource at path instead or, if path is empty, the
// response to the command's change.
func (f *askFlags) answer(ctx context.Context, c *remote.Client, path, text string) error {
	if !f.json {
		_, err := fmt.Fprintln(f.out, remote.InOurWords(text))
		return err
	}
	if path == "" {
		return f.print(c.LastChange())
	}
	var raw json.RawMessage
	if err := c.Ask(ctx, http.MethodGet, path, nil, &raw); err != nil {
		return err
	}
	return f.print(raw)
}

func (f *askFlags) print(v any) error {
	e := json.NewEncoder(f.out)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// statusSections are the arguments of "manager status".
var statusSections = []string{"machines", "databases", "endpoints", "copies"}

func managerStatus(c *call) action {
	f := newAskFlags(c)
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		section := strings.Join(words, "")
		switch section { // the API's words, which are taken, too
		case "machines":
			section = "nodes"
		case "copies":
			section = "shards"
		}
		if section != "" && !slices.Contains(remote.Sections, section) {
			return misused(f.call, "unknown section: expected %s", oneOf(statusSections)) // it may be a password
		}
		return f.failed(f.show(ctx, section))
	}
}

// show shows the cluster or a section of it.
func (f *askFlags) show(ctx context.Context, section string) error {
	c, err := f.client(ctx, false)
	if err != nil {
		return err
	}
	v, err := c.Look(ctx)
	switch {
	case err != nil:
		return err
	case f.json && section != "" && v.Raw[section] != nil:
		return f.print(v.Raw[section])
	case f.json:
		return f.print(v.Raw)
	}
	all := section == "" && v.Health.Summary != ""
	if all {
		if _, err := fmt.Fprintf(f.out, "%s\n\n", remote.InOurWords(remote.Clean(v.Health.Summary))); err != nil {
			return err
		}
	}
	if err := v.Write(f.out, remote.Filter{Section: section, Ours: true}); err != nil || !all {
		return err
	}
	if err := f.showRunning(ctx, c); err != nil {
		return err
	}
	if sentences := v.Health.Sentences(); len(sentences) > 0 {
		if _, err := fmt.Fprintf(f.out, "\n%s\n", remote.InOurWords(strings.Join(sentences, "\n"))); err != nil {
			return err
		}
	}
	if v.Health.Status == "error" {
		return unwell{}
	}
	return nil
}

// unwell is the end of a command that has shown that clients aren't served. Its status is another one than that of a command that failed, as
// monitoring expects.
type unwell struct{}

func (unwell) Error() string   { return "at least one database is unavailable" }
func (unwell) ExitStatus() int { return 2 }

// membership adds the flags about a machine that comes to a cluster.
func (f *askFlags) membership(m *remote.Membership) {
	f.StringVar(&m.Address, "address", "", "The `address` at which other machines reach this one, if it has several")
	f.StringVar(&m.Zone, "zone", "", "This machine's availability `zone`, such as a rack or a building. The replicas of a database are spread across zones")
	f.Func("external", "An `address` at which external clients reach this machine. Can be repeated", func(text string) error {
		m.External = append(m.External, text)
		return nil
	})
}

func managerCreate(c *call) action {
	f, m := newAskFlags(c), remote.Membership{}
	f.fresh = true
	f.membership(&m)
	f.StringVar(&m.Name, "name", "cluster.local", "The cluster's domain `name` (default cluster.local)")
	return func(ctx context.Context, _ []string, _, _ io.Writer) error {
		return f.failed(f.enter(ctx, &m, (*remote.Client).Create, "Created the cluster "+m.Name+". To add another machine, run there: quorate manager join ADDRESS --user "+f.User+
			" --askpass\nTo create a database, run: quorate manager database create db-1 --memory 1gb --client-password"))
	}
}

func managerJoin(c *call) action {
	f, m := newAskFlags(c), remote.Membership{}
	f.membership(&m)
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		m.Nodes = words
		return f.failed(f.enter(ctx, &m, (*remote.Client).Join, "This machine has joined the cluster. To check it, run: quorate manager status"))
	}
}

func (f *askFlags) enter(ctx context.Context, m *remote.Membership, how func(*remote.Client, context.Context, remote.Membership, remote.Notify) error, done string) error {
	c, err := f.client(ctx, true)
	if err != nil {
		return err
	}
	m.User, m.Password = f.User, f.Password
	if err := how(c, ctx, *m, f.tell); err != nil {
		return err
	}
	if v, err := c.Look(ctx); err == nil && v.Nodes[v.Here] != nil { // else everybody knows what ADDRESS is
		done = strings.ReplaceAll(done, "ADDRESS", remote.Clean(v.Nodes[v.Here].Where()))
		if warning := v.ZoneWarning(); warning != "" {
			f.tell(warning)
		}
	}
	return f.answer(ctx, c, "/v1/bootstrap", done)
}

func managerMachine(c *call) action {
	f := newAskFlags(c)
	f.waits()
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		if words[0] == "list" {
			return f.failed(f.show(ctx, "nodes"))
		}
		way := strings.Join(append(words[:1:1], words[2:]...), " ")
		if words[0] != "zone" && !slices.Contains([]string{"remove", "maintenance on", "maintenance off"}, way) {
			return misused(f.call, "the last argument must be on or off")
		}
		c, err := f.client(ctx, false)
		if err != nil {
			return f.failed(err)
		}
		id, err := c.FindMachine(ctx, words[1])
		if err != nil {
			return f.failed(err)
		}
		percent := func(n int, why string) { f.tell(cmp.Or(why, fmt.Sprintf("%d%% of its replicas have moved", n))) }
		text := fmt.Sprintf("Machine %d can host databases again.", id)
		switch way {
		case "remove":
			err, text = c.Remove(ctx, id, f.wait, percent), fmt.Sprintf("Machine %d has left the cluster.", id)
		case "maintenance off":
			_, err = c.Maintain(ctx, id, false, f.wait, percent)
		case "maintenance on":
			text, err = c.Maintain(ctx, id, true, f.wait, percent)
			text = cmp.Or(text, fmt.Sprintf("Machine %d is empty and hosts no databases until you run \"quorate manager machine maintenance %[1]d off\".", id))
		default:
			err, text = c.SetZone(ctx, id, words[2], f.tell), fmt.Sprintf("The zone of machine %d is now %s.", id, cmp.Or(words[2], "unset"))
		}
		if err != nil {
			return f.failed(err)
		}
		return f.failed(f.answer(ctx, c, "", text))
	}
}
