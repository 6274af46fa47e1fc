package cluster

import (
	"context"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// kill starts a redis-cli command line and kills it after a delay.
func (x *clusterExercise) kill(line string, after time.Duration) {
	x.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), after)
	defer cancel()
	_, _, end := x.begin(ctx, line)
	x.t.Logf("killed after %v: %s (%v)", after, line, end()) // It may have finished already.
}

// TestCourseClusterKilled kills redis-cli at random times while it creates a cluster, moves slots
// and adds a node. The cluster keeps working, a second attempt succeeds, and no key is lost or
// duplicated.
func TestCourseClusterKilled(t *testing.T) {
	t.Parallel()
	const create = "redis-cli --cluster create 127.0.0.1:$0 127.0.0.1:$1 127.0.0.1:$2 --cluster-yes"
	within := func(d time.Duration) time.Duration { return 5*time.Millisecond + rand.N(d) }
	for range e2e.Scaled(10, 1) {
		x := startClusterExercise(t, 4, courseNode)
		x.kill(create, within(1500*time.Millisecond))
		for _, reset := range []string{"redis-cli -p $0 cluster reset", "redis-cli -p $1 cluster reset", "redis-cli -p $2 cluster reset"} {
			x.prints(reset, "OK") // Otherwise redis-cli complains that the nodes are not empty.
		}
		x.run(create)
		const keys = 3000
		x.write(keys)
		from, to := x.id(0), x.id(1)
		for range e2e.Scaled(10, 3) {
			reshard := "redis-cli --cluster reshard 127.0.0.1:$0 --cluster-from " + from + " --cluster-to " + to + " --cluster-yes --cluster-slots "
			x.kill(reshard+"1000", within(time.Second))
			x.run("redis-cli --cluster fix 127.0.0.1:$0")
			x.check(keys)
			x.run(reshard + "20")
			x.check(keys)
			from, to = to, from
		}
		add := "redis-cli --cluster add-node 127.0.0.1:$3 127.0.0.1:$0"
		x.kill(add, within(300*time.Millisecond))
		x.check(keys)
		if !strings.Contains(x.run("redis-cli -p $0 cluster nodes"), x.fill(":$3@")) {
			x.run(add)
		}
		x.check(keys)
		for _, n := range x.nodes {
			e2e.Must(t, n.Kill())
		}
	}
}
