package health

import "testing"

func TestRejectedUsersAreReported(t *testing.T) {
	all := new(Cluster).database(&Database{ID: 1, Name: "shop", UsersProblem: "rejects a rule"})
	if len(all) != 1 || all[0].Level != Warning || all[0].Text != "shop rejects a rule." {
		t.Errorf("findings: %+v", all)
	}
}
