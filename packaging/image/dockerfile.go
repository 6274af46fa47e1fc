package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
)

// This file reads the image's settings and files from the project's Dockerfile. This program builds
// the image without a container engine, and thus shares one definition with "docker build".

// description is the parsed final stage of a Dockerfile.
type description struct {
	config v1.Config
	copies []copyInstruction
}

// copyInstruction is a COPY from the build stage.
type copyInstruction struct {
	source, target string
	uid, gid       int
}

// parse reads the final stage of a Dockerfile. It supports only what this project's file uses: no
// RUN, and lists in JSON form. Anything else is an error, so that no instruction is silently lost.
func parse(text string, args map[string]string) (d description, err error) {
	_, text, found := strings.Cut(text, "\nFROM scratch\n")
	if !found {
		return d, fmt.Errorf("no line says FROM scratch")
	}
	d.config = v1.Config{Labels: map[string]string{}, Volumes: map[string]struct{}{}, ExposedPorts: map[string]struct{}{}}
	var lines []string
	for line := range strings.Lines(text) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			lines = append(lines, line)
		}
	}
	for line := range strings.SplitSeq(strings.ReplaceAll(strings.Join(lines, "\n"), "\\\n", " "), "\n") {
		word, rest, _ := strings.Cut(line, " ")
		rest = strings.TrimSpace(rest)
		if err := d.instruction(word, rest, args); err != nil {
			return d, fmt.Errorf("%s: %w", line, err)
		}
	}
	return d, nil
}

func (d *description) instruction(word, rest string, args map[string]string) (err error) {
	switch word {
	case "ARG":
		name, value, _ := strings.Cut(rest, "=")
		if _, given := args[name]; !given {
			args[name] = value
		}
	case "LABEL", "ENV":
		return pairs(rest, args, func(name, value string) {
			if word == "ENV" {
				d.config.Env = append(d.config.Env, name+"="+value)
			} else {
				d.config.Labels[name] = value
			}
		})
	case "COPY":
		return d.copyOf(strings.Fields(rest))
	case "USER":
		d.config.User = rest
	case "WORKDIR":
		d.config.WorkingDir = rest
	case "EXPOSE":
		d.config.ExposedPorts[rest+"/tcp"] = struct{}{}
	case "VOLUME":
		var paths []string
		err = json.Unmarshal([]byte(rest), &paths)
		for _, path := range paths {
			d.config.Volumes[path] = struct{}{}
		}
	case "ENTRYPOINT":
		return json.Unmarshal([]byte(rest), &d.config.Entrypoint)
	case "CMD":
		return json.Unmarshal([]byte(rest), &d.config.Cmd)
	case "HEALTHCHECK":
		d.config.Healthcheck, err = health(rest)
	default:
		return fmt.Errorf("packaging/image doesn't know %s", word)
	}
	return err
}

// pairs parses a list of NAME="VALUE" pairs, and expands ARG variables in the values.
func pairs(text string, args map[string]string, each func(name, value string)) error {
	for text != "" {
		name, rest, found := strings.Cut(text, "=")
		quoted, err := strconv.QuotedPrefix(rest)
		if !found || err != nil {
			return fmt.Errorf(`%s isn't of the form NAME="VALUE"`, text)
		}
		value, err := strconv.Unquote(quoted)
		if err != nil {
			return err
		}
		each(name, os.Expand(value, func(arg string) string { return args[arg] }))
		text = strings.TrimSpace(rest[len(quoted):])
	}
	return nil
}

// copyOf reads --from=build [--chown=UID:GID] /image/SOURCE TARGET.
func (d *description) copyOf(words []string) error {
	var c copyInstruction
	if len(words) == 4 {
		if _, err := fmt.Sscanf(words[1], "--chown=%d:%d", &c.uid, &c.gid); err != nil {
			return err
		}
		words = append(words[:1], words[2:]...)
	}
	if len(words) != 3 || words[0] != "--from=build" || !strings.HasPrefix(words[1], "/image/") {
		return fmt.Errorf("only files of /image in the stage before can be copied")
	}
	c.source, c.target = strings.TrimPrefix(words[1], "/image/"), words[2]
	d.copies = append(d.copies, c)
	return nil
}

// health reads --NAME=VALUE ... CMD ["WORD", ...].
func health(text string) (*v1.HealthConfig, error) {
	options, command, _ := strings.Cut(text, "CMD ")
	h := &v1.HealthConfig{}
	if err := json.Unmarshal([]byte(command), &h.Test); err != nil {
		return nil, err
	}
	h.Test = append([]string{"CMD"}, h.Test...)
	for _, option := range strings.Fields(options) {
		name, value, _ := strings.Cut(option, "=")
		if name == "--retries" {
			n, err := strconv.Atoi(value)
			if err != nil {
				return nil, err
			}
			h.Retries = n
			continue
		}
		field, known := map[string]*time.Duration{"--interval": &h.Interval, "--timeout": &h.Timeout, "--start-period": &h.StartPeriod}[name]
		if !known {
			return nil, fmt.Errorf("unknown option %s", name)
		}
		d, err := time.ParseDuration(value)
		if err != nil {
			return nil, err
		}
		*field = d
	}
	return h, nil
}
