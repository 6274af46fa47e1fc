package admin

import (
	"slices"
	"testing"
)

// TestSealedAuth: a node that has missed changes of masterauth finds the newest, one that never had it doesn't, and what was sealed while
// there was none is gone with the next change.
func TestSealedAuth(t *testing.T) {
	k := &sealKeys{}
	k.setCluster("cluster")
	secrets := []string{"", "one", "two", "one", "three"}
	var seals [][]byte
	var err error
	for i := 1; i < len(secrets); i++ {
		if seals, err = k.nextAuth(secrets[i-1], secrets[i], seals); err != nil {
			t.Fatal(err)
		}
		if i == 1 {
			if got, err := k.openAuth("", seals); got != "one" || err != nil {
				t.Errorf("the first masterauth is %q, %v", got, err)
			}
		}
	}
	for _, own := range []string{"one", "two", "three"} {
		if got, err := k.openAuth(own, seals); got != "three" || err != nil {
			t.Errorf("who has %q gets %q, %v", own, got, err)
		}
	}
	for _, own := range []string{"", "four"} {
		if got, err := k.openAuth(own, seals); err == nil {
			t.Errorf("who has %q gets %q", own, got)
		}
	}
	for n := range 2 * formerSeals {
		own, next := "three", "other"
		if n%2 == 1 {
			own, next = next, own
		}
		if seals, err = k.nextAuth(own, next, seals); err != nil {
			t.Fatal(err)
		}
	}
	if len(seals) > 2*formerSeals+2 {
		t.Errorf("%d seals are kept", len(seals))
	}
	other := &sealKeys{}
	other.setCluster("another cluster")
	if _, err := other.openAuth("three", seals); err == nil {
		t.Error("another cluster with the same masterauth opens it")
	}
	if _, ok := k.open("three", requirePass, slices.Clone(seals[len(seals)-1])); ok {
		t.Error("a sealed masterauth passes for a password")
	}
}
