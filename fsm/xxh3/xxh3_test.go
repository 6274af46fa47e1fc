package xxh3

import "testing"

// TestSum64 pins the digest at each length where the algorithm changes its method. Log entries
// depend on these values, so they must never change.
func TestSum64(t *testing.T) {
	b := make([]byte, 70000)
	x := uint64(1)
	for i := range b {
		x = x*6364136223846793005 + 1442695040888963407
		b[i] = byte(x >> 56)
	}
	for _, c := range []struct {
		length int
		want   uint64
	}{
		{0, 0x2d06800538d394c2},
		{1, 0xc00f9d4f580c0c3a},
		{2, 0xb248061fb52bd64c},
		{3, 0xe92112d1e602af4a},
		{4, 0x9008de7e100606d1},
		{8, 0xcca6ee6f8e080c52},
		{9, 0x568f9d2e69ad8bd0},
		{16, 0x600a07a4f5a9911c},
		{17, 0xdeab0265f35dfc24},
		{32, 0xd04581c566616653},
		{33, 0xe2f96cd271e72881},
		{64, 0xad0685dabb3ce66b},
		{65, 0x7d4e3da065c21b2d},
		{96, 0xbf9a1938301428ca},
		{97, 0xae7c260494b7847c},
		{128, 0x410bd3b4d8d84f51},
		{129, 0x55964eec39625032},
		{143, 0x8733fa8029529e24},
		{144, 0x827fbbc03ec48dd7},
		{240, 0x977b659bdc81fdb1},
		{241, 0x2cb1ed4a30c8bded},
		{256, 0x7fd97c6450f19383},
		{1024, 0x5ec111a1e5a293ae},
		{1025, 0x5ea0264528a903fc},
		{1088, 0x5caa733531330766},
		{1089, 0x93aae8d6736e7b3},
		{2048, 0x82651c64d545e737},
		{2049, 0x35fa9759e87c7270},
		{4096, 0xa76570548864595e},
		{70000, 0xd16ebd4435708ff8},
	} {
		if got := Sum64(b[:c.length]); got != c.want {
			t.Errorf("%d bytes: %x, want %x", c.length, got, c.want)
		}
	}
}

func BenchmarkSum64(b *testing.B) {
	for _, c := range []struct {
		name string
		size int
	}{{"16", 16}, {"100", 100}, {"64KiB", 64 << 10}} {
		data := make([]byte, c.size)
		b.Run(c.name, func(b *testing.B) {
			b.SetBytes(int64(c.size))
			for b.Loop() {
				Sum64(data)
			}
		})
	}
}
