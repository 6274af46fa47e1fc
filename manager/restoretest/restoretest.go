package restoretest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/internal/report"
	"github.com/quorate/quorate/manager/jobs"
)

// This file has the steps of a restore test, a job that proves that a database's backups are
// usable. It finds the newest backup of the database's "series" (the name prefix of its backups),
// restores it into a scratch server and compares checksums. It does the same with the log archive,
// which serves point-in-time restores. A "tool" is a subcommand, such as "quorate verify", that
// runs as a child process.

// Word selects this program: quorate manager restore-test-job SPEC. Only a manager starts it.
const Word = "restore-test-job"

// Spec says what to test. It is passed as JSON on the command line, so it contains no secrets.
type Spec struct {
	Location string `json:"location"` // an argument for --from: @FILE
	Series   string `json:"series"`
	// Expected is the last backup that the manager saw succeed. The test fails if the location has
	// only older ones.
	Expected  string `json:"expected,omitempty"`
	Archive   string `json:"archive,omitempty"`    // an argument for --from; "": there is none
	ArchiveID string `json:"archive_id,omitempty"` // its name in the location
	Encrypted bool   `json:"encrypted,omitempty"`  // the database has a backup encryption key
	Grant     string `json:"grant"`                // the file with the test's memory limit
}

// Result is what a successful test writes to its standard output, as JSON.
type Result struct {
	FilesOnly bool   `json:"files_only"`
	Text      string `json:"text"`
}

// staleAfter is how far the newest restore point may be behind. An archive that stopped long ago
// restores without an error, but does not protect the database.
const staleAfter = 10 * time.Minute

// test is one run.
type test struct {
	Spec
	program string
	log     io.Writer
	result  report.Result // It collects the warnings of all tools.
}

// stored is a backup or an archive in the listing of a location.
type stored struct {
	ID        string `json:"id"`
	Series    string `json:"series"`
	State     string `json:"state"`
	Encrypted bool   `json:"encrypted"`
}

// Main runs the test that a Spec in JSON describes. Temporary files go to TMPDIR.
func Main(ctx context.Context, spec string, out, progress io.Writer) error {
	program, err := os.Executable()
	if err != nil {
		return err
	}
	t := &test{program: program, log: progress}
	if err := json.Unmarshal([]byte(spec), &t.Spec); err != nil {
		return fmt.Errorf("read the specification of the restore test: %w", err)
	}
	// Child processes inherit this: if memory runs out, the kernel kills them before any database.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) // only Linux has it
	r, err := t.run(ctx)
	t.result.Save(progress)
	if err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(r)
}

func (t *test) run(ctx context.Context) (*Result, error) {
	backup, archive, err := t.find(ctx)
	if err != nil {
		return nil, err
	}
	r := &Result{}
	if _, err := t.prove(ctx, r, "backup "+backup.ID, backup.Encrypted, "--from", t.Location, "--series", backup.ID); err != nil {
		return nil, err
	}
	if t.Archive == "" {
		return r, nil
	}
	began := time.Now()
	restored, err := t.prove(ctx, r, "log archive "+t.ArchiveID, t.Encrypted || archive.Encrypted, "--from", t.Archive)
	if err != nil {
		return nil, err
	}
	if at := restored.AsOf; !at.IsZero() && began.Sub(at) > staleAfter {
		return nil, fmt.Errorf("log archive %s ends at %s UTC: later writes cannot be restored", t.ArchiveID, at.Format(time.DateTime))
	}
	return r, nil
}

// find returns the newest finished backup of the series, and the archive if it is listed.
func (t *test) find(ctx context.Context) (backup, archive stored, err error) {
	var all struct {
		Backups  []stored `json:"backups"`
		Archives []stored `json:"archives"`
	}
	list := t.tool(ctx, "verify", "--from", t.Location, "--json")
	if err = t.runTool(list); err == nil {
		err = json.Unmarshal(list.out.Bytes(), &all)
	}
	if err != nil {
		return backup, archive, fmt.Errorf("list the backup location: %w", err)
	}
	for _, b := range all.Backups {
		if b.Series == t.Series && b.State != "unfinished" && b.ID > backup.ID { // names sort by time
			backup = b
		}
	}
	if i := slices.IndexFunc(all.Archives, func(a stored) bool { return a.ID == t.ArchiveID }); i >= 0 {
		archive = all.Archives[i]
	}
	switch {
	case backup.ID == "" || backup.ID < t.Expected:
		err = fmt.Errorf("backup %s is missing from the backup location: take a new backup", cmp.Or(t.Expected, t.Series))
	case backup.State != "good":
		err = fmt.Errorf("backup %s is %s: take a new backup", backup.ID, backup.State)
	}
	return backup, archive, err
}

// toolName starts the error of a tool.
var toolName = regexp.MustCompile(`^quorate [a-z]+: `)

// corrupt is the failure of a tool that has read damaged data, as opposed to an outage.
type corrupt struct{ error }

var damagedBackup = regexp.MustCompile(`\bbackup (\S+) is (?:damaged|missing)`)

// LostBackup returns the backup that a failed test has found damaged or missing, or "".
func LostBackup(failure string) string {
	if m := damagedBackup.FindStringSubmatch(failure); m != nil {
		return m[1]
	}
	return ""
}

// prove tests one source and adds a sentence to the result. It returns the result of the restore,
// which is empty if it checked only the files.
func (t *test) prove(ctx context.Context, r *Result, what string, encrypted bool, source ...string) (restored report.Result, err error) {
	fmt.Fprintln(t.log, "testing", what)
	if err = notRestored("it is encrypted, and the manager has no secret key"); !encrypted {
		restored, err = t.restore(ctx, source)
	}
	asOf := ""
	if !restored.AsOf.IsZero() {
		asOf = restored.AsOf.Format(" as of 2006-01-02 15:04:05.000 UTC")
	}
	keys := cmp.Or(restored.Restore, &report.Restore{}).Restored
	sentence := fmt.Sprintf("Restored %s%s: the checksums of all keys match (keys: %d).", what, asOf, keys)
	if why, ok := errors.AsType[notRestored](err); ok {
		r.FilesOnly = true
		sentence = fmt.Sprintf("Checked only the files of %s, which are complete and match their checksums. It was not restored because %s.", what, why)
		fmt.Fprintln(t.log, "checking only the files:", why)
		err = t.runTool(t.tool(ctx, append([]string{"verify", "--files-only"}, source...)...))
	}
	if errors.As(err, new(corrupt)) {
		return restored, fmt.Errorf("%s is damaged: %w", what, err)
	} else if err != nil {
		return restored, fmt.Errorf("%s: %w", what, err)
	}
	r.Text = strings.TrimSpace(r.Text + " " + sentence)
	return restored, nil
}

// notRestored is a reason to check only the files. It does not mean that the source is damaged.
type notRestored string

// Error implements error.
func (n notRestored) Error() string { return string(n) }

// child is a process of this program.
type child struct {
	*exec.Cmd
	out        bytes.Buffer
	last       lastLine
	resultFile string
}

// tool prepares a child that is killed when ctx ends or this process dies.
func (t *test) tool(ctx context.Context, args ...string) *child {
	c := &child{Cmd: exec.CommandContext(ctx, t.program, args...)}
	c.Stdout, c.Stderr, c.SysProcAttr = &c.out, io.MultiWriter(t.log, &c.last), jobs.EndsWithParent()
	c.resultFile = filepath.Join(os.TempDir(), "result-"+rand.Text())
	c.Env = append(os.Environ(), report.FileVariable+"="+c.resultFile)
	return c
}

// runTool starts a tool and waits for it.
func (t *test) runTool(c *child) error {
	if err := c.Start(); err != nil {
		return err
	}
	_, err := t.awaitTool(c)
	return err
}

// awaitTool returns the result of a tool, and keeps its warnings.
func (t *test) awaitTool(c *child) (*report.Result, error) {
	defer os.Remove(c.resultFile) // The job's TMPDIR is deleted in any case.
	err := c.wait()
	r := report.Load(c.resultFile, c.out.String(), string(c.last.tail))
	for _, text := range r.Warnings {
		t.result.Warn(text)
	}
	if err != nil && r.Reason == "file-corrupted" {
		err = corrupt{err}
	}
	return r, err
}

// wait waits for the child. An error is the last line of its standard error.
func (c *child) wait() error {
	err := c.Wait()
	if line := c.last.String(); err != nil && line != "" && c.ProcessState.Exited() {
		return errors.New(toolName.ReplaceAllString(line, ""))
	}
	return err
}

// lastLine keeps the end of what is written to it.
type lastLine struct{ tail []byte }

// Write implements io.Writer.
func (l *lastLine) Write(b []byte) (int, error) {
	const keep = 4 << 10
	l.tail = append(l.tail, b...)
	l.tail = l.tail[max(0, len(l.tail)-keep):]
	return len(b), nil
}

// String returns the last line that is not empty.
func (l *lastLine) String() string {
	text := strings.TrimSpace(string(l.tail))
	return text[strings.LastIndexAny(text, "\r\n")+1:]
}
