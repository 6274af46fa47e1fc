package metrics_test

import (
	"fmt"
	"log"
	"strings"
	"time"

	"github.com/quorate/quorate/metrics"
)

func ExampleMetrics_Command() {
	m := metrics.New(
		func() []metrics.GroupFigures { return nil },
		func() metrics.ServerFigures { return metrics.ServerFigures{} },
	)
	get := m.Command("get")
	get.Observe(3, time.Millisecond, false)
	get.Observe(1, time.Millisecond, true)

	var page strings.Builder
	if err := m.WriteText(&page); err != nil {
		log.Fatal(err)
	}
	for line := range strings.Lines(page.String()) {
		switch name, _, _ := strings.Cut(line, "{"); name {
		case "quorate_command_duration_seconds_count", "quorate_command_errors_total":
			fmt.Print(line)
		}
	}
	// Output:
	// quorate_command_duration_seconds_count{command="get"} 4
	// quorate_command_errors_total{command="get"} 1
}
