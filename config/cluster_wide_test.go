package config

import (
	"slices"
	"strings"
	"testing"
)

func TestClusterSettingsOfAnotherRelease(t *testing.T) {
	const name = "quorate-cluster-settings"
	list := mustLoad(t, "").Get(name)[0].Value
	for value, warns := range map[string]bool{"": false, list: false, "maxmemory unknown": true} {
		c := mustLoad(t, name+` "`+value+`"`)
		if got := c.Get(name)[0].Value; got != list || c.Current().ClusterSettingsIgnored != warns {
			t.Errorf("%.40q: the list is %.40q, and the warning is %v", value, got, c.Current().ClusterSettingsIgnored)
		}
	}
	listed := strings.Fields(list)
	for _, d := range allDirectives {
		if d.everywhere() != slices.Contains(listed, d.name) {
			t.Errorf("the list is wrong about %s", d.name)
		}
	}
}
