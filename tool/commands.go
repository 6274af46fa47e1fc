package tool

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/internal/version"
	"github.com/quorate/quorate/tool/backup"
	"github.com/quorate/quorate/tool/backup/place"
)

// The top of the command tree. In all commands*.go files, Short is one line without a full stop,
// Long holds only what follows it, and neither is wrapped: help wraps them to the terminal.

// Help lists commands in the order of their definition, the most useful first.
func init() { cobra.EnableCommandSorting = false }

// programUsage lists the ways to call the program, one per line.
const programUsage = `[CONFIG-FILE] [--DIRECTIVE VALUE ...] [-]
SENTINEL-CONFIG-FILE --sentinel
COMMAND [arguments]`

// newRoot builds the command tree. The root stands for the server, which package main starts.
func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "quorate",
		Short: "Quorate is a strongly consistent data store that speaks the Redis protocol",
		Long:  `Without a command, quorate starts a server. It reads a redis.conf file, and accepts each directive as an option too: "--port 7000" is the same as the line "port 7000". The argument "-" reads directives from standard input.`,
		Example: `# Start a single node on port 6379
quorate

# Start a node from a configuration file, and override one directive
quorate /etc/quorate/redis.conf --port 7000

# Show the health of a running cluster
quorate cluster status --server 10.0.0.1:6379

# Show the machines and databases that the manager runs
quorate manager status`,
		Args:               cobra.ArbitraryArgs,
		ValidArgsFunction:  completeOptions(serverOptions),
		DisableFlagParsing: true,
		SilenceErrors:      true,
		SilenceUsage:       true,
	}
	help := leaf(showHelp, &cobra.Command{
		Use: "help [COMMAND...]", Short: "Show help for a command",
		Example: "quorate help manager database create", ValidArgsFunction: completeTopic,
	})
	section(root, "Basic commands", demoCommand(), clientCommand(), lockCommand(), changesCommand())
	section(root, "Cluster commands", clusterCommand(), managerCommand())
	section(root, "Backup commands", backupCommands()...)
	section(root, "Troubleshooting commands", recoverCommand(), logCommand(), ldapCommand())
	section(root, "Redis Enterprise commands", rladminCommand(), crdbCLICommand())
	section(root, "Other commands", completionCommand(), versionCommand(), help)
	root.AddCommand(lockWatchdogCommand())
	root.SetHelpCommand(help)
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) { writeHelp(cmd.OutOrStdout(), cmd) })
	root.SetFlagErrorFunc(flagError)
	return root
}

// section adds subcommands that help lists under a heading.
func section(parent *cobra.Command, heading string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: heading, Title: heading})
	for _, cmd := range commands {
		cmd.GroupID = heading
	}
	parent.AddCommand(commands...)
}

// versionCommand is "quorate version".
func versionCommand() *cobra.Command {
	return leaf(func(*call) action {
		return func(_ context.Context, _ []string, out, _ io.Writer) error {
			_, err := fmt.Fprintf(out, "Quorate server v=%s redis=%s commit=%s\n",
				version.Number, version.Redis, cmp.Or(version.Commit(), "unknown"))
			return err
		}
	}, &cobra.Command{Use: "version", Short: "Print the version (also -v and --version)", Example: "quorate version"})
}

// clientCommand is "quorate cli".
func clientCommand() *cobra.Command {
	return passThrough(runClient, &cobra.Command{
		Use:   "cli [options] [COMMAND [ARGUMENT...]]",
		Short: "Send commands to a server, like redis-cli",
		Long:  "Options must precede the command. Without a command, it reads one command per line from standard input, or shows a prompt. The program also runs this tool when it is called as redis-cli or valkey-cli.",
		Example: `# Write a key
quorate cli -p 6379 set greeting hello

# Open a prompt that follows cluster redirections
quorate cli -h 10.0.0.1 -c`,
		ValidArgsFunction: completeOptions(clientOptions),
	})
}

// locationHelp explains backup locations.
func locationHelp() string {
	return "A location is a path, or one of these URLs:\n\n  " + strings.Join(place.Forms(), "\n  ") +
		"\n\n@FILE stands for the first line of FILE, which keeps credentials off the command line."
}

// backupCommands are "quorate backup", "quorate restore" and "quorate verify".
func backupCommands() []*cobra.Command {
	return []*cobra.Command{
		withReason(backup.ReasonOfBackup, leaf(reported(backup.ReasonOfBackup, takeBackup), &cobra.Command{
			Use:   "backup --from HOST:PORT --to LOCATION",
			Short: "Back up a running server or cluster",
			Long:  "The server writes each shard to its own disk before it sends the first byte.\n\n" + locationHelp(),
			Example: `# Write a single RDB file
quorate backup --from 10.0.0.1:6379 --to dump.rdb

# Add a backup to a series in S3, and keep a week of them
quorate backup --from 10.0.0.1:6379 --to s3://backups/orders --series nightly --keep 7d`,
		})),
		withReason(backup.ReasonOfRestore, leaf(reported(backup.ReasonOfRestore, restoreBackup), &cobra.Command{
			Use:   "restore --from LOCATION --to HOST:PORT",
			Short: "Load a backup, log archive or RDB file into a server or cluster",
			Long:  "The server must be running. Existing keys are kept unless you pass --replace or --flush.\n\n" + locationHelp(),
			Example: `# Restore the newest good backup of a series, and check the result
quorate restore --from /backups/orders --series nightly --to 10.0.0.1:6379 --verify

# Restore a log archive to a point in time
quorate restore --from /backups/orders-log --at '2026-12-21 14:03:20 UTC' --to 10.0.0.1:6379`,
		})),
		leaf(reported(backup.ReasonOfRestore, verifyBackup), &cobra.Command{
			Use:   "verify --from LOCATION",
			Short: "Check a backup, log archive or RDB file",
			Long:  "With --against, it also compares a backup or RDB file with a running server or cluster. If the location holds several backups or log archives, it lists them.\n\n" + locationHelp(),
			Example: `# List the backups in a location
quorate verify --from /backups/orders

# Check the newest good one, and compare it with a server
quorate verify --from /backups/orders --series nightly --against 10.0.0.1:6379`,
		}),
	}
}

// recoverCommand is "quorate recover".
func recoverCommand() *cobra.Command {
	return leaf(recoverNode, &cobra.Command{
		Use:   "recover --dir DIRECTORY",
		Short: "Rebuild a cluster from a stopped node after losing the majority",
		Long: `The node becomes a new cluster of its own. Writes that only the other nodes had are lost, so if those nodes may come back, wait for them instead.

The command refuses to run while a majority of the cluster is running. If only some shards have lost their majority, use "quorate cluster recover".`,
		Example: `# Recover from one surviving node
quorate recover --dir /var/lib/quorate

# Also use the data of a second survivor
quorate recover --dir /var/lib/quorate --add /mnt/node2`,
	})
}

// logCommand is "quorate log".
func logCommand() *cobra.Command {
	return group(&cobra.Command{
		Use: "log", Short: "Inspect, export or repair the Raft log of a stopped node",
		Example: "quorate log dump --dir /var/lib/quorate",
	},
		leaf(dump, &cobra.Command{
			Use:   "dump (--dir DIRECTORY | --archive LOCATION)",
			Short: "Print the log of a stopped node, or a log archive",
			Long:  `Use it to find the entry to pass to "quorate restore --before".`,
			Example: `# Print a node's log
quorate log dump --dir /var/lib/quorate

# Find an accidental FLUSHALL in a log archive
quorate log dump --archive /backups/orders-log --match FLUSHALL`,
		}),
		leaf(exportLog, &cobra.Command{
			Use:     "export --dir DIRECTORY --out DIRECTORY",
			Short:   "Export a stopped node's data as Redis 7 append-only files",
			Long:    "Scripts and commands with random results are exported as their effects. A node that was behind the\nothers may have only part of a cross-shard transaction.",
			Example: "quorate log export --dir /var/lib/quorate --out appendonlydir",
		}),
		leaf(migrateLog, &cobra.Command{
			Use:     "migrate --dir DIRECTORY --to shared|boltdb",
			Short:   "Convert a stopped node's log to the other log store",
			Long:    "Afterwards, start the node with the matching value of quorate-log-store.",
			Example: "quorate log migrate --dir /var/lib/quorate --to shared",
		}),
		leaf(repairLog, &cobra.Command{
			Use:     "repair --dir DIRECTORY",
			Short:   "Let a stopped node start without the damaged part of its log",
			Long:    "The node loses the entries that the damaged part held.",
			Example: "quorate log repair --dir /var/lib/quorate",
		}),
	)
}

// ldapCommand is "quorate ldap".
func ldapCommand() *cobra.Command {
	return group(&cobra.Command{Use: "ldap", Short: "Test a server's LDAP authentication", Example: "quorate ldap test alice"},
		leaf(testDirectory, &cobra.Command{
			Use:   "test USER",
			Short: "Log in to the LDAP directory as a server would, and show each step",
			Long:  "The settings come from a running server or from its configuration file. The connection to the directory is made from this machine.",
			Example: `# Use the settings of a running server
quorate ldap test alice --server 10.0.0.1:6379

# Use a configuration file, and only look up the user's permissions
quorate ldap test alice -c /etc/quorate/redis.conf --no-password`,
		}))
}

// clusterCommand is "quorate cluster".
func clusterCommand() *cobra.Command {
	const nodeHelp = "Name a node by its address, or by the first characters of its ID."
	return group(&cobra.Command{
		Use: "cluster", Short: "Inspect and change the nodes and shards of a running cluster",
		Long:    "These commands connect to any one node, and also work on a plain server with replicas. " + nodeHelp,
		Example: "quorate cluster status --server 10.0.0.1:6379",
	},
		leaf(clusterStatus, &cobra.Command{
			Use: "status", Short: "Show nodes, shards, slot moves and fault tolerance",
			Long: "The BEHIND column lists the nodes whose replica has not caught up yet.",
			Example: `quorate cluster status --server 10.0.0.1:6379

# Keep watching the cluster of the local node
quorate cluster status --watch`,
		}),
		leaf(clusterAdd, &cobra.Command{
			Use: "add HOST:PORT", Short: "Add a node",
			Long:    `The new node must be running on its own, in the same mode as the cluster. It receives replicas automatically. In cluster mode, run "quorate cluster rebalance" afterwards to give it slots.`,
			Example: "quorate cluster add 10.0.0.4:6379 --server 10.0.0.1:6379",
		}),
		leaf(clusterRemove, &cobra.Command{
			Use: "remove NODE", Short: "Move a node's data elsewhere and remove the node permanently",
			Long:    "The node keeps voting until other nodes have its replicas and slots, so nothing is lost if the command is interrupted. " + nodeHelp,
			Example: "quorate cluster remove 10.0.0.4:6379 --server 10.0.0.1:6379",
		}),
		leaf(clusterReplace, &cobra.Command{
			Use: "replace OLD NEW", Short: "Replace a node, which may be dead, with another",
			Long:    "NEW is a newly started, empty node, or a node that is already a member. OLD is removed from the cluster. " + nodeHelp,
			Example: "quorate cluster replace 10.0.0.2:6379 10.0.0.4:6379 --server 10.0.0.1:6379",
		}),
		leaf(clusterDrain, &cobra.Command{
			Use: "drain NODE", Short: "Move a node's data elsewhere but keep the node in the cluster",
			Long: "Draining copies all of the node's data. You do not need it to restart a machine, because other nodes take over from a stopped one. " + nodeHelp,
			Example: `quorate cluster drain 10.0.0.4:6379 --server 10.0.0.1:6379

# Let the node hold replicas again
quorate cluster drain 10.0.0.4:6379 --undo --server 10.0.0.1:6379`,
		}),
		leaf(clusterMove, &cobra.Command{
			Use: "move [SLOTS...]", Short: "Move slots and their keys to another node",
			Long: "Give slots or ranges of slots, and the target with --to. Clients can keep using the keys. To control a move in progress, pass only --pause, --resume or --cancel.",
			Example: `# Move the slots 0 to 100 and 200
quorate cluster move 0-100 200 --to 10.0.0.4:6379

# Cancel a move that "quorate cluster status" shows
quorate cluster move --cancel 3f2a`,
		}),
		leaf(clusterRebalance, &cobra.Command{
			Use: "rebalance", Short: "Spread the slots across the primaries, evenly or by weight",
			Example: `# Show what would move
quorate cluster rebalance --dry-run

# Give one node twice the share of the others
quorate cluster rebalance --weight 10.0.0.4:6379=2 --rate 50mb`,
		}),
		leaf(clusterShards, &cobra.Command{
			Use: "shards COUNT", Short: "Change the number of shards",
			Long: `The keys are divided evenly among COUNT shards while clients keep working. Each shard has its own primary, and clients in plain mode still see one server. A COUNT of 1 merges the shards again.

With several shards, scripts that use undeclared keys still work, but are slower.`,
			Example: "quorate cluster shards 4 --server 10.0.0.1:6379",
		}),
		leaf(clusterRecover, &cobra.Command{
			Use: "recover [SHARD...]", Short: "Recover shards that have permanently lost their majority",
			Long: `Name the shards, or pass --all. Each continues from a surviving replica, while the other shards keep serving. Writes that only the lost replicas had are lost, so if their nodes may come back, wait for them instead.

If the whole cluster has lost its majority, use "quorate recover".`,
			Example: "quorate cluster recover --all --server 10.0.0.3:6379",
		}),
	)
}
