package main

import (
	"encoding/xml"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestScale runs all phases with few keys.
func TestScale(t *testing.T) {
	file := filepath.Join(t.TempDir(), "scale.svg")
	o := small(t, "-scale", "5000", "-seconds", "0.2", "-targets", "quorate-plain", "-plot", file)
	var out strings.Builder
	if err := runScale(t.Context(), o, &out, io.Discard); err != nil {
		t.Fatal(err)
	}
	if strings.Count(out.String(), "quorate-plain") != len(scalePhases) {
		t.Errorf("phases are missing:%s", &out)
	}
	var image struct {
		Lines []struct{} `xml:"g>polyline"`
	}
	text, _ := os.ReadFile(file)
	if err := xml.Unmarshal(text, &image); err != nil || len(image.Lines) != 2*len(scalePhases) {
		t.Errorf("the plot has %d lines: %v", len(image.Lines), err)
	}
}
