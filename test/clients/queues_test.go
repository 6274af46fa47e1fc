package clients

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
)

var horizon = flag.String("horizon", "", "src/LuaScripts.php of Laravel Horizon, whose scripts TestQueues then runs, too")

// tally is what a library has seen of the work that it was given.
type tally struct {
	Library, Version   string
	Begun, Lost, Twice int
	Errors             map[string]int
}

// queues is a running program with such libraries.
type queues struct {
	stage       stage
	out, errors bytes.Buffer
	over        chan struct{} // closed when it has ended
	err         error
}

// startQueues starts a program, which gets the nodes, its stage, and the last arguments.
func startQueues(t *testing.T, c *harness.Cluster, dir, language, file string, last ...string) *queues {
	t.Helper()
	q := &queues{stage: stage{t.TempDir()}, over: make(chan struct{})}
	cmd := exec.CommandContext(t.Context(), language, append([]string{script(t, file), strings.Join(c.Addrs(), ","), q.stage.dir}, last...)...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &q.out, &q.errors
	go func() { // ends with the program, and that with the test
		defer close(q.over)
		q.err = cmd.Run()
	}()
	t.Cleanup(func() { <-q.over })
	return q
}

// awaitRounds waits until each library has done its work some times more. A program announces round-1, round-2 ... for each 20 pieces.
func (q *queues) awaitRounds(t *testing.T, more int) {
	t.Helper()
	done, err := os.ReadDir(q.stage.dir)
	if err == nil {
		err = q.stage.await(fmt.Sprint("round-", len(done)+more), 5*time.Minute, q.over)
	}
	if err != nil {
		q.finish(t)
		t.Fatal(err)
	}
}

// finish stops the program, and judges what it says.
func (q *queues) finish(t *testing.T) {
	t.Helper()
	if err := q.stage.announce("stop"); err != nil {
		t.Fatal(err)
	}
	<-q.over
	var all []tally
	if err := json.Unmarshal(q.out.Bytes(), &all); err != nil || q.err != nil {
		t.Fatalf("%v, %v\n%s\n%s", q.err, err, &q.out, &q.errors)
	}
	for _, l := range all {
		t.Logf("%s %s: %d begun, %d lost, %d done twice, errors: %v", l.Library, l.Version, l.Begun, l.Lost, l.Twice, l.Errors)
		if l.Begun == 0 || l.Lost+l.Twice+len(l.Errors) > 0 {
			t.Errorf("%s has noticed", l.Library)
		}
	}
}

// TestQueues: queues, locks and rate limiters work on a server that goes from one shard to four and back. None of them gets an error, and no job is lost
// or done twice. Sidekiq is Debian's ruby-sidekiq.
//
//	go test ./test/clients -run TestQueues -clients.long -v -horizon LuaScripts.php
func TestQueues(t *testing.T) {
	long(t)
	dir, err := npmInstall(t.Context(), "queues")
	if err != nil {
		t.Skip(err)
	}
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true})
	programs := []*queues{startQueues(t, c, dir, "node", "queues.mjs", *horizon)}
	if exec.Command("ruby", "-e", `require "sidekiq"`).Run() == nil {
		programs = append(programs, startQueues(t, c, dir, "ruby", "queues.rb"))
	} else {
		t.Log("without Sidekiq")
	}
	for _, shards := range []int{0, 4, 1} {
		if shards > 0 {
			if err := c.Divide(t.Context(), shards); err != nil {
				t.Fatal(err)
			}
		}
		for _, q := range programs {
			q.awaitRounds(t, 5)
		}
	}
	for _, q := range programs {
		q.finish(t)
	}
}
