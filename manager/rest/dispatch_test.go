package rest

import "testing"

// TestInUTF8: a password is the same in UTF-8 and in Latin-1.
func TestInUTF8(t *testing.T) {
	for sent, want := range map[string]string{"p\xe4ssw\xf6rd": "pässwörd", "pässwörd": "pässwörd", "plain": "plain", "": "", "日本": "日本"} {
		if got := inUTF8(sent); got != want {
			t.Errorf("%q became %q, want %q", sent, got, want)
		}
	}
}
