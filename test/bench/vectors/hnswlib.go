package main

import (
	"bytes"
	_ "embed"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
)

//go:embed run_hnswlib.py
var script string

func runHnswlib(python string, s settings, data dataset) (r result, err error) {
	argument, err := json.Marshal(s)
	if err != nil {
		return r, err
	}
	cmd := exec.Command(python, "-c", script, string(argument))
	cmd.Env = append(os.Environ(), "OPENBLAS_NUM_THREADS=1") // idle threads would count as CPU time
	cmd.Stdin, cmd.Stderr = bytes.NewReader(data.raw), os.Stderr
	out, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(out, &r)
	}
	if err != nil {
		return r, fmt.Errorf("run hnswlib with %s: %w", python, err)
	}
	return r, nil
}
