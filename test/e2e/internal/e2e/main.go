package e2e

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"testing"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
)

// Main implements TestMain for the end-to-end packages. It runs the tests in private network and
// mount namespaces if the system allows it, and then exits.
//
// prepare builds the servers beforehand, because modules cannot be downloaded from inside the
// namespaces. Pass harness.Prepare if a test calls ReleasedBinary, and otherwise
// harness.PrepareServer.
func Main(m *testing.M, prepare func() (env []string, err error)) {
	flag.Parse()
	if err := setUp(prepare); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

func setUp(prepare func() (env []string, err error)) error {
	if err := machines.Private(prepare); err != nil && !errors.Is(err, harness.ErrNoBinary) {
		return err
	}
	// Most tests wait for elections and processes, not for a processor, so raise the default.
	processors := runtime.GOMAXPROCS(0)
	if parallel := flag.Lookup("test.parallel").Value; parallel.String() == strconv.Itoa(processors) {
		return parallel.Set(strconv.Itoa(processors + 1))
	}
	return nil
}
