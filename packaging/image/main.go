// Image builds the Dockerfile's container image from precompiled binaries, without a container
// engine. The output is reproducible, and can be imported with "docker load -i FILE".
package main

import (
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
)

func main() {
	dockerfile := flag.String("dockerfile", "Dockerfile", "`file` whose last part describes the image")
	tree := flag.String("tree", "", "`directory` that stands for /image of the stage before it")
	arch := flag.String("arch", "amd64", "`architecture` of the program")
	version := flag.String("version", "unknown", "the program's `version`")
	var tags []string
	flag.Func("tag", "`name` of the image; may be repeated", func(name string) error {
		tags = append(tags, name)
		return nil
	})
	created := flag.Int64("created", 0, "`time` of the image and its files in seconds")
	out := flag.String("out", "", "`file` to write")
	flag.Parse()
	if err := build(*dockerfile, *tree, *arch, *version, tags, *out, time.Unix(*created, 0).UTC()); err != nil {
		fmt.Fprintln(os.Stderr, "image:", err)
		os.Exit(1)
	}
}

func build(dockerfile, tree, arch, version string, tags []string, out string, created time.Time) error {
	text, err := os.ReadFile(dockerfile)
	if err != nil {
		return err
	}
	d, err := parse(string(text), map[string]string{"VERSION": version})
	if err != nil {
		return fmt.Errorf("%s: %w", dockerfile, err)
	}
	layer, err := pack(d.copies, tree, created)
	if err != nil {
		return err
	}
	image, err := mutate.Append(empty.Image, mutate.Addendum{Layer: layer, History: v1.History{Created: v1.Time{Time: created}, CreatedBy: "packaging/image"}})
	if err != nil {
		return err
	}
	file, err := image.ConfigFile()
	if err != nil {
		return err
	}
	file = file.DeepCopy()
	file.OS, file.Architecture, file.Created, file.Config = "linux", arch, v1.Time{Time: created}, d.config
	images := map[name.Tag]v1.Image{}
	for _, tag := range tags {
		ref, err := name.NewTag(tag)
		if err != nil {
			return err
		}
		// Use a separate image value per tag. The library writes the tags of a single image in map
		// order, which is not reproducible.
		if images[ref], err = mutate.ConfigFile(image, file); err != nil {
			return err
		}
	}
	return tarball.MultiWriteToFile(out, images)
}
