package regions

import "testing"

// A single node can load a file outside its log, but other regions would then keep the old data.
func TestReloadReachesOtherRegions(t *testing.T) {
	t.Parallel()
	eu, us := pair(t, 1, 1)
	eu.await("MSET k saved gone saved", "OK")
	eu.client(0).must("SAVE", "OK")
	for _, step := range [][2]string{{"NOSAVE NOFLUSH MERGE", "[saved saved new]"}, {"NOSAVE", "[saved saved nil]"}} {
		eu.client(0).must("MSET k new later new", "OK", "DEL gone", "1")
		us.await("MGET k gone later", "[new nil new]")
		eu.client(0).must("DEBUG RELOAD "+step[0], "OK")
		us.await("MGET k gone later", step[1])
	}
	us.await("SAVE", "OK")
	if reply := us.client(0).reply("DEBUG RELOAD NOSAVE"); reply == "OK" {
		t.Error("a secondary region has loaded its own file")
	}
}
