package tool

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/manager/jobs"
	"github.com/quorate/quorate/manager/relay"
	"github.com/quorate/quorate/manager/restoretest"
)

// managerCommand is "quorate manager": the manager itself, or with a subcommand its client.
func managerCommand() *cobra.Command {
	cmd := leaf(runManager, &cobra.Command{
		Use:   "manager",
		Short: "Run and control the manager, which hosts many databases",
		Long:  "Without a command, it runs this machine's manager. The managers of several machines form a cluster, which places, monitors and repairs databases. The commands below send requests to a running manager.",
		Example: `# Run the manager, and let databases reserve up to 90% of 8 GB here
quorate manager --memory 8gb

# In another terminal, create a cluster and a database
quorate manager create --user admin@example.com --askpass
quorate manager database create db-1 --memory 1gb

# Show how external users log in
quorate manager ldap show
quorate manager sso show`,
	})
	section(cmd, "Cluster commands", append(membershipCommands(), machineCommand(), authorityCommand(), managerRecoverCommand())...)
	section(cmd, "Database commands", databaseCommand(), adoptCommand(), copyCommand())
	section(cmd, "Monitoring commands", managerStatusCommand(), alertsCommand(), actionCommand(), managerLogCommand())
	section(cmd, "Access commands", userCommand(), roleCommand(), aclCommand(), clientUserCommand(),
		managerLDAPCommand(), ssoCommand(), groupCommand(), unlockCommand())
	cmd.AddCommand(
		helperProcess("relay", func(ctx context.Context, dir string, _, progress io.Writer) error {
			return relay.Run(ctx, dir, loggerOf("relay", progress))
		}),
		helperProcess(jobs.Word, func(ctx context.Context, dir string, _, _ io.Writer) error { return jobs.Supervise(ctx, dir) }),
		helperProcess(restoretest.Word, restoretest.Main),
	)
	return cmd
}

// helperProcess is a hidden command that only quorate itself starts, with one argument.
func helperProcess(name string, run func(ctx context.Context, arg string, out, progress io.Writer) error) *cobra.Command {
	return passThrough(func(ctx context.Context, args []string, out, progress io.Writer) error {
		return run(ctx, args[0], out, progress)
	}, &cobra.Command{Use: name + " ARGUMENT", Short: "Run a helper process", Hidden: true, Args: checkWords})
}

// membershipCommands are "quorate manager create" and "quorate manager join".
func membershipCommands() []*cobra.Command {
	return []*cobra.Command{
		leaf(managerCreate, &cobra.Command{
			Use: "create --user EMAIL --askpass", Short: "Create a cluster on this machine",
			Long:    "The user and password that you give become the cluster's first administrator.",
			Example: "quorate manager create --user admin@example.com --askpass",
		}),
		leaf(managerJoin, &cobra.Command{
			Use: "join ADDRESS... --user EMAIL --askpass", Short: "Add this machine to an existing cluster",
			Long:    `ADDRESS is a machine of that cluster, as "quorate manager status" shows it there: HOST, or HOST:PORT if it has a port offset. The URL of its console works too. Log in as one of the cluster's administrators.`,
			Example: "quorate manager join 10.0.0.1 --user admin@example.com --askpass",
		}),
	}
}

// managerStatusCommand is "quorate manager status".
func managerStatusCommand() *cobra.Command {
	return leaf(managerStatus, &cobra.Command{
		Use: "status [machines|databases|endpoints|copies]", Short: "Show machines, databases and problems",
		Long: "With an argument, it shows only that table; \"copies\" lists the replicas. Without one, it also prints a summary, and exits with status 2 if a database is unavailable, unless you pass --json.",
		Example: `quorate manager status

# Show where the replicas are
quorate manager status copies`,
		ValidArgsFunction: completeWord(0, statusSections...),
	})
}

// machineCommand is "quorate manager machine".
func machineCommand() *cobra.Command {
	const number = `MACHINE is a number, host name or address from "quorate manager machine list".`
	return group(&cobra.Command{
		Use: "machine", Aliases: []string{"node"}, Short: "List, remove and maintain machines",
		Example: "quorate manager machine list",
	},
		verb(managerMachine, "", &cobra.Command{Use: "list", Short: "List the machines", Example: "quorate manager machine list"}),
		verb(managerMachine, "wait", &cobra.Command{
			Use: "remove MACHINE", Short: "Move a machine's replicas elsewhere and remove the machine",
			Long: number, Example: "quorate manager machine remove 3",
		}),
		verb(managerMachine, "wait", &cobra.Command{
			Use: "maintenance MACHINE on|off", Short: "Keep databases off a machine, or allow them again",
			Long: number, Example: "quorate manager machine maintenance 2 on\nquorate manager machine maintenance 2 off",
			ValidArgsFunction: completeWord(1, "on", "off"),
		}),
		verb(managerMachine, "", &cobra.Command{
			Use: "zone MACHINE ZONE", Short: "Change a machine's availability zone",
			Long:    number + " If replicas of a rack-aware database then share a zone, one of them moves. An empty ZONE removes the zone.",
			Example: "quorate manager machine zone 3 rack-c",
		}),
	)
}

// authorityCommand is "quorate manager authority".
func authorityCommand() *cobra.Command {
	return group(showOnly("", leaf(managerAuthority, ignoreEmpty(&cobra.Command{
		Use: "authority", Short: "Show or replace the cluster's certificate authority (CA)",
		Long:    `Without a command, it shows the CA. To replace the CA, for example after its key has leaked, run "replace", give the new ca.pem to all clients that verify certificates, and then run "retire".`,
		Example: "quorate manager authority",
	}))),
		verb(managerAuthority, "", &cobra.Command{
			Use: "replace", Short: "Create a new CA, which is trusted alongside the old one",
			Long:    `Clients that verify certificates need the new ca.pem before you run "quorate manager authority retire".`,
			Example: "quorate manager authority replace",
		}),
		verb(managerAuthority, "wait", &cobra.Command{
			Use: "retire", Short: "Switch to the new CA and retire the old one",
			Example: "quorate manager authority retire",
		}),
	)
}

// managerRecoverCommand is "quorate manager recover".
func managerRecoverCommand() *cobra.Command {
	return leaf(managerRecover, &cobra.Command{
		Use: "recover", Short: "Continue without machines that are permanently lost",
		Long: "It recovers the cluster, and the databases that have lost most of their replicas. Without --yes, it only shows what it would do. If the machines may come back, start them instead.",
		Example: `# Show the plan, then carry it out
quorate manager recover
quorate manager recover --yes`,
	})
}

// managerLogCommand is "quorate manager log".
func managerLogCommand() *cobra.Command {
	return leaf(managerLog, &cobra.Command{
		Use: "log", Short: "Show the cluster's events and who requested each change",
		Example: "quorate manager log --since 1h",
	})
}

// actionCommand is "quorate manager action".
func actionCommand() *cobra.Command {
	const about = `ACTION is an ID from "quorate manager action list".`
	const id = "3f2b8c1e-5d47-4a90-b6e3-0c9a7d14f258"
	return group(showOnly("", leaf(managerAction, ignoreEmpty(&cobra.Command{
		Use: "action", Short: "Follow and cancel long-running operations",
		Long:    "An action is an operation that takes time, such as changing a database or removing a machine. A job is an action that runs as a process of its own, such as a backup. Without a command, it lists the actions.",
		Example: "quorate manager action",
	}))),
		verb(managerAction, "", ignoreEmpty(&cobra.Command{
			Use: "list", Short: "List current and recent actions", Example: "quorate manager action list",
		})),
		verb(managerAction, "", &cobra.Command{
			Use: "log ACTION", Short: "Show a job's output", Long: about, Example: "quorate manager action log " + id,
		}),
		verb(managerAction, "wait", &cobra.Command{
			Use: "cancel ACTION", Short: "Cancel a job", Long: about, Example: "quorate manager action cancel " + id,
		}),
		verb(managerAction, "database machine set wait", &cobra.Command{
			Use: "run JOB", Short: "Start a job", Long: "JOB is the kind of job, such as backup.",
			Example: "quorate manager action run backup --database db-1 --set to=db-1.rdb",
		}),
	)
}

// alertsCommand is "quorate manager alerts".
func alertsCommand() *cobra.Command {
	return group(showOnly("", leaf(managerAlerts, &cobra.Command{
		Use: "alerts", Short: "Show alerts and configure notifications",
		Long: "Without a command, it lists the active alerts.", Example: "quorate manager alerts",
	})),
		verb(managerAlerts, "", &cobra.Command{
			Use: "list", Short: "List the active alerts and how they are delivered", Example: "quorate manager alerts list",
		}),
		verb(managerAlerts, "database", &cobra.Command{
			Use: "settings", Short: "Show the alert thresholds", Example: "quorate manager alerts settings --database db-1",
		}),
		verb(managerAlerts, "database smtp-password", &cobra.Command{
			Use: "set [NAME=VALUE...]", Short: "Change thresholds, or configure mail and the webhook",
			Long: `"quorate manager alerts settings" lists the thresholds. The value "off" disables an alert.

For mail, set smtp_host, smtp_username and email_from. smtp_ca_cert=FILE trusts a mail server's private CA or self-signed certificate, and smtp_tls_mode=none sends without TLS. For a webhook, set alert_webhook_url.`,
			Example: `# Change one threshold and disable another alert
quorate manager alerts set node_cpu_utilization=90 node_memory=off

# Configure the mail server
quorate manager alerts set smtp_host=mail.example.com smtp_username=quorate email_from=quorate@example.com --smtp-password`,
		}),
		verb(managerAlerts, "", &cobra.Command{
			Use: "mail USER [cluster] [all|DATABASE...]", Short: "Choose which alerts a user receives by mail",
			Long:    `"cluster" covers the cluster and its machines, and "all" covers all databases. The list replaces the user's subscriptions, so an empty list unsubscribes the user.`,
			Example: "quorate manager alerts mail ann@example.com cluster all",
		}),
		verb(managerAlerts, "way email", &cobra.Command{
			Use: "test", Short: "Send a test notification and show each step",
			Example: "quorate manager alerts test --email ann@example.com",
		}),
	)
}
