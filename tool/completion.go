package tool

import (
	"context"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quorate/quorate/config"
)

// The completion scripts are cobra's. They ask the program for candidates, so they do not need to
// be regenerated after an upgrade.

// plainBash replaces the one function of cobra's script that needs the bash-completion package.
// The script calls it only if that package is not loaded.
const plainBash = `
__quorate_init_completion()
{
    COMPREPLY=()
    words=("${COMP_WORDS[@]}") cword=$COMP_CWORD
    cur=${words[cword]} prev=${words[cword - 1]}
}
`

// completionCommand is "quorate completion".
func completionCommand() *cobra.Command {
	shell := func(name, example string, write func(root *cobra.Command, out io.Writer) error) *cobra.Command {
		return leaf(func(c *call) action {
			return func(_ context.Context, _ []string, out, _ io.Writer) error { return write(c.cmd.Root(), out) }
		}, &cobra.Command{Use: name, Short: "Print the completion script for " + name, Example: example})
	}
	return group(&cobra.Command{
		Use:     "completion",
		Short:   "Print a shell completion script",
		Long:    "The .deb and .rpm packages install these scripts for you.",
		Example: "quorate completion bash > ~/.local/share/bash-completion/completions/quorate",
	},
		shell("bash", `# Enable completion in the current shell
source <(quorate completion bash)

# Enable it in new shells (needs the bash-completion package)
quorate completion bash > ~/.local/share/bash-completion/completions/quorate`,
			func(root *cobra.Command, out io.Writer) error {
				if err := root.GenBashCompletionV2(out, true); err != nil {
					return err
				}
				_, err := io.WriteString(out, plainBash)
				return err
			}),
		shell("zsh", `# Enable completion in the current shell, after compinit has run
source <(quorate completion zsh)

# Enable it in new shells
quorate completion zsh > "${fpath[1]}/_quorate"`, (*cobra.Command).GenZshCompletion),
		shell("fish", `# Enable completion in the current shell
quorate completion fish | source

# Enable it in new shells
quorate completion fish > ~/.config/fish/completions/quorate.fish`,
			func(root *cobra.Command, out io.Writer) error { return root.GenFishCompletion(out, true) }),
	)
}

// prepareCompletion adapts the options of cmd and its subcommands for completion. It removes the
// backquotes that mark the name of a value in help, and offers the values of --placement.
func prepareCompletion(cmd *cobra.Command) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		f.Usage = strings.ReplaceAll(f.Usage, "`", "")
		if f.Name == "placement" {
			values := cobra.FixedCompletions([]cobra.Completion{"dense", "sparse"}, cobra.ShellCompDirectiveNoFileComp)
			_ = cmd.RegisterFlagCompletionFunc(f.Name, values) // It fails only for an unknown option.
		}
	})
	for _, sub := range cmd.Commands() {
		prepareCompletion(sub)
	}
}

// completeOptions completes the options of a command that does not use cobra's parser. Other
// arguments are completed as file names.
func completeOptions(options func() []Option) cobra.CompletionFunc {
	return func(_ *cobra.Command, _ []string, typed string) (found []cobra.Completion, _ cobra.ShellCompDirective) {
		if !strings.HasPrefix(typed, "-") {
			return nil, cobra.ShellCompDirectiveDefault
		}
		for _, o := range options() {
			summary, _, _ := strings.Cut(o.Summary, ". ")
			for _, name := range []string{o.Name, o.Short} {
				if strings.HasPrefix(name, typed) {
					found = append(found, cobra.CompletionWithDesc(name, strings.TrimSuffix(summary, ".")))
				}
			}
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// serverOptions returns the options of the server: mainly the directives that have an effect.
func serverOptions() []Option {
	all := []Option{{Name: "--help", Summary: "Show help"}, {Name: "--version", Summary: "Print the version"},
		{Name: "--sentinel", Summary: "Run as a Sentinel"}}
	for _, d := range (&config.Options{}).Describe() {
		if !d.DefaultOnly && !d.Cosmetic && !d.Foreign {
			all = append(all, Option{Name: "--" + d.Name, Summary: d.Doc})
		}
	}
	return all
}

// completeWord completes the argument at the given position from a fixed list.
func completeWord(position int, choices ...string) cobra.CompletionFunc {
	return func(_ *cobra.Command, words []string, typed string) (found []cobra.Completion, _ cobra.ShellCompDirective) {
		for _, choice := range choices {
			if len(words) == position && strings.HasPrefix(choice, typed) {
				found = append(found, choice)
			}
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// completeTopic completes the arguments of "quorate help".
func completeTopic(cmd *cobra.Command, words []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
	topic, err := helpTopic(cmd.Root(), words)
	if err != nil {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return completeWord(0, verbNames(topic)...)(cmd, nil, typed)
}
