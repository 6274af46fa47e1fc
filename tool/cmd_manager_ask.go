package tool

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/remote"
)

const askUsage = "[--json] [--server URL --user E-MAIL --askpass --cacert FILE]"

// managerWords are the commands that ask managers.
func managerWords() []Command {
	return []Command{
		{Name: "status", Usage: "[machines|databases|endpoints|copies] " + askUsage, Run: managerStatus,
			Summary: "Shows machines, databases and where they are, and what isn't as it should be."},
		{Name: "create", Usage: "--user E-MAIL --askpass [--name cluster.local] [--address ADDRESS] [--zone ZONE] " + askUsage, Run: managerCreate,
			Summary: "Makes a cluster of this machine, with its first administrator."},
		{Name: "join", Usage: "ADDRESS... --user E-MAIL --askpass [--address ADDRESS] [--zone ZONE] " + askUsage, Run: managerJoin,
			Summary: "Adds this machine to the cluster of another one, as one of its administrators.\nADDRESS is that of the other machine, as its status shows it: HOST:PORT if that has a port offset."},
		{Name: "database", Usage: "list | create NAME [--memory 1gb] [--replication] ... | change DATABASE ... | add-password DATABASE | remove-password DATABASE | upgrade DATABASE | backup DATABASE [--to PATH] | backups DATABASE | backups --from LOCATION | test-restore DATABASE | export DATABASE --to PLACE | import DATABASE --from PLACE [--backup NAME|--archive NAME [--at TIME]] --yes | restore DATABASE [--at TIME|--backup NAME] [--as NAME] | slow DATABASE [--search TEXT|--reset] | log DATABASE [--machine 2] | acl-log DATABASE | regions DATABASE [secret|home REGION|promote --yes|remove REGION|join HOST:PORT|leave] | delete DATABASE --yes [--backup|--no-backup] " + askUsage, Run: managerDatabase,
			Summary: "Lists, creates, changes, saves and deletes databases.\nDATABASE is a name or number.\n" +
				"add-password asks for a second password, which clients can have beside the first one. When all have it remove-password ends the first one.\n" +
				"slow shows its slow commands, and log what its servers have written. acl-log shows whom it has refused: wrong passwords, and what users may not do.\n" +
				"change --region NAME makes it the first region, and create --region NAME --of HOST:PORT a copy in another cluster. regions shows them, and moves the home, or with \"home ALL\" has all write.\n" +
				"backups shows when the database was saved by itself (--backup-to), and when it will be; backup does it now. export writes a file somewhere else, and import replaces all data by those of a file. restore makes a new database of a backup, or of a moment if --backup-continuous is set.\n" +
				"test-restore checks now that the backups can be restored. backups --from lists any backup location, also that of a deleted database or a lost cluster, and import restores from it.\n" +
				"With --to a backup is one file, if PATH ends in .rdb, or a directory. Who runs this machine's manager can name any path here; else it is below \"backups\" in the manager's directory."},
		adoptWord(),
		userWord(),
		{Name: "machine", Usage: "list | remove MACHINE | maintenance MACHINE on|off " + askUsage, Run: managerMachine,
			Summary: "Lists the machines, has one leave the cluster, or keeps databases away from it for a while.\nMACHINE is its number."},
		{Name: "node", Usage: "...", Run: managerMachine, instead: "machine", Summary: "The same as \"quorate manager machine\"."},
		copyWord(),
		{Name: "unlock", Usage: "E-MAIL " + askUsage, Run: managerUnlock,
			Summary: "Lets an administrator log in again whose name is locked after wrong passwords.\nOn a machine of the cluster that needs no password from the user who runs its manager."},
		rolesWords()[0], rolesWords()[1], rolesWords()[2],
		ldapWord(), ssoWord(), groupWord(),
		recoverWord(),
		actionWord(),
		authorityWord(),
		alertsWord(),
		logWord(),
	}
}

// askFlags are those that all of them have.
type askFlags struct {
	*flag.FlagSet
	remote.Access
	dir             *string
	ask, json, wait bool
	fresh           bool // the administrator's password is a new one
	typed           string
	out, progress   io.Writer
}

func newAskFlags(name string, out, progress io.Writer) *askFlags {
	f := &askFlags{FlagSet: flag.NewFlagSet("manager "+name, flag.ContinueOnError), out: out, progress: progress}
	f.dir = managerDirFlag(f.FlagSet)
	f.StringVar(&f.Server, "server", os.Getenv("QUORATE_MANAGER_SERVER"), "`url` of another machine's manager: https://HOST:9443; also QUORATE_MANAGER_SERVER in the environment. Without it that of this machine is asked, which needs no password of who runs it")
	f.StringVar(&f.User, "user", os.Getenv("QUORATE_MANAGER_USER"), "`e-mail` address of an administrator; also QUORATE_MANAGER_USER in the environment")
	f.StringVar(&f.typed, "password", "", "`password`, which others on this machine may see: better QUORATE_MANAGER_PASSWORD in the environment, or --askpass")
	f.BoolVar(&f.ask, "askpass", false, "reads the password from the terminal or, with < FILE, from a file")
	f.StringVar(&f.CAFile, "cacert", os.Getenv("QUORATE_MANAGER_CACERT"), "`file` with the certificate of the cluster's authority: ca.pem from the directory of one of its managers; also QUORATE_MANAGER_CACERT in the environment")
	f.BoolVar(&f.Insecure, "insecure", false, "takes any certificate: whoever is on the way gets the password")
	f.BoolVar(&f.json, "json", false, "writes what the manager's API answers")
	return f
}

// waits adds the flag of commands that take time.
func (f *askFlags) waits() {
	f.BoolVar(&f.wait, "wait", true, "returns when it is done; --wait=false: when it was accepted")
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
		return nil, errors.New("a user of the cluster is needed: --user NAME and --askpass")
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

// answer prints what the API says at a path, or a text if JSON isn't wanted.
func (f *askFlags) answer(ctx context.Context, c *remote.Client, path, text string) error {
	if !f.json {
		_, err := fmt.Fprintln(f.out, remote.InOurWords(text))
		return err
	}
	raw := json.RawMessage("{}")
	if path != "" {
		if err := c.Ask(ctx, http.MethodGet, path, nil, &raw); err != nil {
			return err
		}
	}
	return f.print(raw)
}

func (f *askFlags) print(v any) error {
	e := json.NewEncoder(f.out)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

func managerStatus(ctx context.Context, args []string, out, progress io.Writer) error {
	f := newAskFlags("status", out, progress)
	words, err := parseWords(f.FlagSet, args, 0, 1, "")
	if err != nil {
		return err
	}
	section := strings.Join(words, "")
	switch section { // the API's words, which are taken, too
	case "machines":
		section = "nodes"
	case "copies":
		section = "shards"
	}
	if section != "" && !slices.Contains(remote.Sections, section) {
		return misused(f.FlagSet, "there is no %q, but machines, databases, endpoints and copies", section)
	}
	return f.failed(f.show(ctx, section))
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

func (unwell) Error() string   { return "clients aren't served" }
func (unwell) ExitStatus() int { return 2 }

// membership adds the flags about a machine that comes to a cluster.
func (f *askFlags) membership(m *remote.Membership) {
	f.StringVar(&m.Address, "address", "", "`address` where the other machines reach this one, if it has several")
	f.StringVar(&m.Zone, "zone", "", "`zone` of this machine, such as a rack or a building: copies of a database are spread over zones")
	f.Func("external", "`address` at which clients from outside reach it; can be repeated", func(text string) error {
		m.External = append(m.External, text)
		return nil
	})
}

func managerCreate(ctx context.Context, args []string, out, progress io.Writer) error {
	f, m := newAskFlags("create", out, progress), remote.Membership{}
	f.fresh = true
	f.membership(&m)
	f.StringVar(&m.Name, "name", "cluster.local", "`name` of the cluster, a domain name")
	if err := parse(f.FlagSet, args); err != nil {
		return err
	}
	return f.failed(f.enter(ctx, &m, (*remote.Client).Create, "The cluster "+m.Name+" has this machine. On others type: quorate manager join ADDRESS --user "+f.User+
		" --askpass\nA database: quorate manager database create db-1 --memory 1gb --client-password"))
}

func managerJoin(ctx context.Context, args []string, out, progress io.Writer) error {
	f, m := newAskFlags("join", out, progress), remote.Membership{}
	f.membership(&m)
	var err error
	if m.Nodes, err = parseWords(f.FlagSet, args, 1, 100, "the ADDRESS of a machine of the cluster"); err != nil {
		return err
	}
	return f.failed(f.enter(ctx, &m, (*remote.Client).Join, "This machine is in the cluster: quorate manager status"))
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
	}
	return f.answer(ctx, c, "/v1/bootstrap", done)
}

func managerMachine(ctx context.Context, args []string, out, progress io.Writer) error {
	f := newAskFlags("machine", out, progress)
	f.waits()
	words, err := parseWords(f.FlagSet, args, 1, 3, "list, remove or maintenance")
	if err != nil {
		return err
	}
	if len(words) == 1 && words[0] == "list" {
		return f.failed(f.show(ctx, "nodes"))
	}
	id := 0
	if len(words) > 1 {
		id, _ = strconv.Atoi(strings.TrimPrefix(strings.TrimPrefix(words[1], "machine:"), "node:")) // 0 is none
	}
	way := strings.Join(append(words[:1:1], words[min(2, len(words)):]...), " ")
	if id < 1 || !slices.Contains([]string{"remove", "maintenance on", "maintenance off"}, way) {
		return misused(f.FlagSet, "type list, remove MACHINE or maintenance MACHINE on|off, where MACHINE is a number")
	}
	c, err := f.client(ctx, false)
	if err != nil {
		return f.failed(err)
	}
	percent := func(n int, why string) { f.tell(cmp.Or(why, fmt.Sprintf("%d%% of its copies have moved", n))) }
	text := fmt.Sprintf("Machine %d takes databases again.", id)
	switch way {
	case "remove":
		err, text = c.Remove(ctx, id, f.wait, percent), fmt.Sprintf("Machine %d has left the cluster.", id)
	case "maintenance off":
		_, err = c.Maintain(ctx, id, false, f.wait, percent)
	default:
		text, err = c.Maintain(ctx, id, true, f.wait, percent)
		text = cmp.Or(text, fmt.Sprintf("Machine %d is empty and gets no databases until \"quorate manager machine maintenance %[1]d off\".", id))
	}
	if err != nil {
		return f.failed(err)
	}
	return f.failed(f.answer(ctx, c, "", text))
}
