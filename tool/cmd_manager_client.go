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

// This file contains the login and output code that the subcommands of "quorate manager" share, and
// the subcommands status, create, join and machine. A manager is the daemon that runs database
// servers on one machine. "Cluster" here means the managers of several machines, not a database in
// cluster mode.

// managerFlags holds the options shared by the "quorate manager" commands that call the REST API.
type managerFlags struct {
	*call
	remote.Access
	dir             *string
	ask, json, wait bool
	fresh           bool // The password is being set, so prompt for it twice.
	typed           string
}

func newManagerFlags(c *call) *managerFlags {
	f := &managerFlags{call: c}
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

// addWaitFlag adds --wait, for long-running commands.
func (f *managerFlags) addWaitFlag() {
	f.BoolVar(&f.wait, "wait", true, "Wait until the operation has finished (the default). With --wait=false, return once it is accepted")
}

// client returns a client for the selected manager. A local manager needs credentials only if login
// is set.
func (f *managerFlags) client(ctx context.Context, login bool) (*remote.Client, error) {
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

// failed adds the command's name to err, and advice if the manager has rejected the request.
func (f *managerFlags) failed(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("quorate %s: %w", f.Name(), rewordedError{remote.WithNext(err)})
}

// rewordedError replaces the API's term "node" with "machine" in a manager's error.
type rewordedError struct{ error }

func (e rewordedError) Error() string { return remote.InOurWords(e.error.Error()) }
func (e rewordedError) Unwrap() error { return e.error }

func (f *managerFlags) tell(text string) { fmt.Fprintln(f.progress, remote.InOurWords(text)) }

// answer prints text. With --json it prints the resource at path instead or, if path is empty, the
// response to the command's change.
func (f *managerFlags) answer(ctx context.Context, c *remote.Client, path, text string) error {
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

func (f *managerFlags) print(v any) error {
	e := json.NewEncoder(f.out)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// statusSections are the arguments of "manager status".
var statusSections = []string{"machines", "databases", "endpoints", "copies"}

func managerStatus(c *call) action {
	f := newManagerFlags(c)
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		section := strings.Join(words, "")
		switch section { // Translate to the API's terms, which are also accepted.
		case "machines":
			section = "nodes"
		case "copies":
			section = "shards"
		}
		if section != "" && !slices.Contains(remote.Sections, section) {
			// The argument is not shown, because it may be a password.
			return misused(f.call, "unknown section: expected %s", oneOf(statusSections))
		}
		return f.failed(f.show(ctx, section))
	}
}

// show prints the cluster's status, or one section of it.
func (f *managerFlags) show(ctx context.Context, section string) error {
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
		return unavailableError{}
	}
	return nil
}

// unavailableError is the result of "manager status" if a database is unavailable. Its exit status
// lets monitoring tell an outage from a failure of the command.
type unavailableError struct{}

func (unavailableError) Error() string   { return "at least one database is unavailable" }
func (unavailableError) ExitStatus() int { return 2 }

// membership adds the options for a machine that creates or joins a cluster.
func (f *managerFlags) membership(m *remote.Membership) {
	f.StringVar(&m.Address, "address", "", "The `address` at which other machines reach this one, if it has several")
	f.StringVar(&m.Zone, "zone", "", "This machine's availability `zone`, such as a rack or a building. The replicas of a database are spread across zones")
	f.Func("external", "An `address` at which external clients reach this machine. Can be repeated", func(text string) error {
		m.External = append(m.External, text)
		return nil
	})
}

func managerCreate(c *call) action {
	f, m := newManagerFlags(c), remote.Membership{}
	f.fresh = true
	f.membership(&m)
	f.StringVar(&m.Name, "name", "cluster.local", "The cluster's domain `name` (default cluster.local)")
	return func(ctx context.Context, _ []string, _, _ io.Writer) error {
		return f.failed(f.enter(ctx, &m, (*remote.Client).Create, "Created the cluster "+m.Name+". To add another machine, run there: quorate manager join ADDRESS --user "+f.User+
			" --askpass\nTo create a database, run: quorate manager database create db-1 --memory 1gb --client-password"))
	}
}

func managerJoin(c *call) action {
	f, m := newManagerFlags(c), remote.Membership{}
	f.membership(&m)
	return func(ctx context.Context, words []string, _, _ io.Writer) error {
		m.Nodes = words
		return f.failed(f.enter(ctx, &m, (*remote.Client).Join, "This machine has joined the cluster. To check it, run: quorate manager status"))
	}
}

func (f *managerFlags) enter(ctx context.Context, m *remote.Membership, how func(*remote.Client, context.Context, remote.Membership, remote.Notify) error, done string) error {
	c, err := f.client(ctx, true)
	if err != nil {
		return err
	}
	m.User, m.Password = f.User, f.Password
	if err := how(c, ctx, *m, f.tell); err != nil {
		return err
	}
	if v, err := c.Look(ctx); err == nil && v.Nodes[v.Here] != nil { // Otherwise keep the placeholder.
		done = strings.ReplaceAll(done, "ADDRESS", remote.Clean(v.Nodes[v.Here].Where()))
		if warning := v.ZoneWarning(); warning != "" {
			f.tell(warning)
		}
	}
	return f.answer(ctx, c, "/v1/bootstrap", done)
}

func managerMachine(c *call) action {
	f := newManagerFlags(c)
	f.addWaitFlag()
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
			if !f.wait {
				text = fmt.Sprintf("Machine %d is being removed. Keep it running until \"quorate manager machine list\" no longer shows it.", id)
			}
		case "maintenance off":
			_, err = c.Maintain(ctx, id, false, f.wait, percent)
		case "maintenance on":
			text, err = c.Maintain(ctx, id, true, f.wait, percent)
			if !f.wait {
				text = fmt.Sprintf("Machine %d is being drained. To check the progress, run: quorate manager status", id)
			}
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
