package sketch

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"math/rand/v2"
	"strconv"
	"testing"

	"github.com/quorate/quorate/test/seeds"
)

type testBudget struct{ err error }

func (b testBudget) Reserve(int64) error { return b.err }
func (testBudget) Spend(int64)           {}

func newRandom(t *testing.T) *rand.Rand { return rand.New(rand.NewPCG(seeds.New(t), 0)) }

func itemOf(n uint64) []byte { return strconv.AppendUint(nil, n, 10) }

func noError(t *testing.T, err error) {
	if err != nil {
		t.Helper()
		t.Fatal(err)
	}
}

func digest(s Sketch) string {
	image := s.Image()
	b := fmt.Append(nil, image.Fields, s.MemUsage())
	for _, section := range image.Sections {
		for part := range section.Parts() {
			b = append(b, part...)
		}
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(b))
}

// TestGolden pins the state on all architectures. A change of these digests needs a feature level.
func TestGolden(t *testing.T) {
	b, f := NewBloom(BloomOptions{0.003, 50, 3, false}), NewCuckoo(CuckooOptions{64, 3, 20, 2, false})
	s, k := NewCountMin(CountMinFor(0.003, 0.02)), NewTopK(TopKOptions{20, 30, 4, 0.93, false})
	d, random := NewTDigest(TDigestOptions{70}), generator{1, goldenStep}
	for i := range 10_000 {
		item := bytes.Repeat(itemOf(random.next()%5000), 1+i%3*200) // Long items use vector instructions.
		_, err := b.Add(item, testBudget{})
		noError(t, err)
		if !f.Delete(item) {
			noError(t, f.Add(item, testBudget{}))
		}
		_, err = s.Add(item, random.below(100))
		noError(t, err)
		k.Add(item, random.below(30))
		noError(t, d.Add(float64(random.below(1e6)-3e5)/float64(1+random.below(1000))))
	}
	f.Compact()
	noError(t, s.Merge([]*CountMin{s, s}, []int64{5, -2}))
	merged, err := MergeTDigests(TDigestOptions{30}, []*TDigest{d, d})
	noError(t, err)
	got := fmt.Sprint([]string{digest(b), digest(f), digest(s), digest(k), digest(d), digest(merged), digestOfResults(d)})
	const want = "[f503cede335c395f 1e14842770932135 49cf0a6766d78e74 6ab5046b9e952e35 b0e08b51c1051b94 ecd2ecc311003758 6b36336361535080]"
	if got != want {
		t.Errorf("\n got %s\nwant %s", got, want)
	}
}

// digestOfResults covers sizes, and estimates, which scripts can store.
func digestOfResults(t *TDigest) string {
	var b []byte
	d := t.Distribution()
	for i := int64(1); i < 1000; i++ {
		q := float64(i) / 1001
		o := CountMinFor(q*q, q)
		b = fmt.Appendln(b, d.Quantile(q), d.CDF(float64(i)), d.TrimmedMean(q, 1), d.ByRank(7*i, true), d.Rank(q, true),
			BloomOptions{q * q * q, i * 1e6, i % 2, false}.Bytes(), struct{ width, depth int64 }{o.Width, o.Depth})
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(b))
}
