package tool

import "github.com/spf13/cobra"

// The manager's commands about databases.

// databaseSettings are the options that "database create" and "database change" share.
const databaseSettings = "memory replication port shards placement eviction persistence region " +
	"client-password no-client-password tls-cert-file tls-key-file set wait " +
	"backup-to backup-every backup-keep backup-continuous backup-restore-test"

// databaseCommand is "quorate manager database".
func databaseCommand() *cobra.Command {
	cmd := group(&cobra.Command{
		Use: "database", Short: "Create, change, back up and delete databases",
		Long:    "In these commands, DATABASE is a database's name or number.",
		Example: "quorate manager database create db-1 --memory 1gb --replication\nquorate manager database list",
	})
	section(cmd, "Commands", databaseLifecycleCommands()...)
	section(cmd, "Backup commands", databaseBackupCommands()...)
	section(cmd, "Troubleshooting commands", databaseLogCommands()...)
	return cmd
}

// databaseLifecycleCommands create, change and delete databases.
func databaseLifecycleCommands() []*cobra.Command {
	return []*cobra.Command{
		verb(managerDatabase, "", ignoreEmpty(&cobra.Command{
			Use: "list", Short: "List the databases", Example: "quorate manager database list",
		})),
		verb(managerDatabase, databaseSettings+" of", &cobra.Command{
			Use: "create NAME", Short: "Create a database",
			Example: `# Create a replicated database with a password
quorate manager database create db-1 --memory 1gb --replication --client-password

# Create a secondary region of a database in another cluster
quorate manager database create db-1 --region us --of 10.0.0.1:12000 --client-password`,
		}),
		verb(managerDatabase, databaseSettings, &cobra.Command{
			Use: "change DATABASE", Short: "Change a database's settings",
			Long: "Only the settings that you give are changed. With --region, the database becomes the first of several regions.",
			Example: `quorate manager database change db-1 --memory 2gb --shards 4

# Take a backup every 12 hours, and keep 30 days of them
quorate manager database change db-1 --backup-to s3://backups/db-1 --backup-every 12h --backup-keep 30d`,
		}),
		verb(managerDatabase, "wait", &cobra.Command{
			Use: "add-password DATABASE", Short: "Add a second client password",
			Long:    `It prompts for the new password. Both passwords are then valid. Once all clients use the new one, run "remove-password".`,
			Example: "quorate manager database add-password db-1",
		}),
		verb(managerDatabase, "wait", &cobra.Command{
			Use: "remove-password DATABASE", Short: "Remove one of two client passwords",
			Long: "It prompts for the password to remove.", Example: "quorate manager database remove-password db-1",
		}),
		verb(managerDatabase, "wait", &cobra.Command{
			Use: "upgrade DATABASE", Short: "Upgrade a database's nodes to the installed release",
			Example: "quorate manager database upgrade db-1",
		}),
		leaf(managerRegions, &cobra.Command{
			Use: "regions DATABASE [ACTION [VALUE]]", Short: "Show and change a database's regions",
			Long: `Without an action, it shows the regions. The actions are:

  secret
      Print the secret that a new region needs.
  home REGION
      Make REGION the primary region, without losing writes.
  home ALL
      Let all regions execute writes (active-active).
  unhome PATTERN
      Remove a key pattern that was set with home and --keys.
  promote
      Fail over to this region, and remove the regions that are unreachable. Requires --yes.
  remove REGION
      Remove a secondary region.
  join HOST:PORT
      Rejoin after this region was removed.
  leave
      Stop using regions.`,
			Example: `quorate manager database regions db-1

# Switch the primary region to us
quorate manager database regions db-1 home us`,
			ValidArgsFunction: completeWord(1, "secret", "home", "unhome", "promote", "remove", "join", "leave"),
		}),
		verb(managerDatabase, "yes backup no-backup wait", &cobra.Command{
			Use: "delete DATABASE --yes", Short: "Delete a database and its data",
			Long:    "If the database has a backup location, you must also pass --backup or --no-backup.",
			Example: "quorate manager database delete db-1 --yes --backup",
		}),
	}
}

// databaseBackupCommands copy a database's data to and from backup locations.
func databaseBackupCommands() []*cobra.Command {
	return []*cobra.Command{
		verb(managerDatabase, "to force wait", &cobra.Command{
			Use: "backup DATABASE", Short: "Take a backup now",
			Long: `By default, the backup goes to the database's backup location, which you set with "change --backup-to".

With --to, a path that ends in .rdb gives a single file, and any other a directory. The system user that runs the local manager can give any path if this machine has a replica of the database. With --server, the path is relative to "backups" in the manager's directory.`,
			Example: "quorate manager database backup db-1\nquorate manager database backup db-1 --to /backups/db-1.rdb",
		}),
		leaf(databaseBackups, &cobra.Command{
			Use: "backups [DATABASE]", Short: "List a database's backups and show its schedule",
			Long:    `With --from instead of a database, it lists any backup location, such as that of a deleted database or a lost cluster. Use "import" to restore from there.`,
			Example: "quorate manager database backups db-1\nquorate manager database backups --from s3://backups/db-1",
		}),
		leaf(databaseRestore, &cobra.Command{
			Use: "restore DATABASE", Short: "Restore a backup, or a point in time, as a new database",
			Example: `# Restore the newest good backup as db-1-restored
quorate manager database restore db-1

# Restore to a point in time
quorate manager database restore db-1 --at '2026-12-21 14:03:20 UTC' --as db-1-before`,
		}),
		leaf(databaseTestRestore, &cobra.Command{
			Use: "test-restore DATABASE", Short: "Test now that a database's backups can be restored",
			Example: "quorate manager database test-restore db-1",
		}),
		leaf(databaseExport, &cobra.Command{
			Use: "export DATABASE --to LOCATION", Short: "Export a database's data to a file",
			Example: "quorate manager database export db-1 --to s3://exports/db-1",
		}),
		leaf(databaseImport, &cobra.Command{
			Use: "import DATABASE --from LOCATION --yes", Short: "Replace a database's data with an RDB file or a backup",
			Example: `quorate manager database import db-1 --from /tmp/dump.rdb --yes

# Import a backup that "backups --from" has listed
quorate manager database import db-1 --from s3://backups/old --backup NAME --yes`,
		}),
	}
}

// databaseLogCommands show what a database's nodes have logged.
func databaseLogCommands() []*cobra.Command {
	return []*cobra.Command{
		leaf(databaseSlow, &cobra.Command{
			Use: "slow DATABASE", Short: "Show a database's slow commands",
			Example: "quorate manager database slow db-1 --search KEYS",
		}),
		leaf(databaseLog, &cobra.Command{
			Use: "log DATABASE", Short: "Show the server logs of a database's nodes",
			Example: "quorate manager database log db-1 --machine 2 --last 200",
		}),
		leaf(databaseRefused, &cobra.Command{
			Use: "acl-log DATABASE", Short: "Show a database's failed logins and denied commands",
			Example: "quorate manager database acl-log db-1",
		}),
	}
}

// adoptCommand is "quorate manager adopt".
func adoptCommand() *cobra.Command {
	return leaf(managerAdopt, &cobra.Command{
		Use: "adopt HOST:PORT --name NAME", Short: "Turn a server that you started yourself into a managed database",
		Long: `HOST:PORT is one of the server's nodes. Clients keep working, and the old processes exit once the cluster's machines have the data. If the server uses TLS, pass the files that its tls-cert-file and tls-key-file directives name.

In cluster mode, the nodes must use the same port, each on its own machine. The machines take over the port one at a time, 20 seconds apart, so that client libraries can discover the new nodes.`,
		Example: "quorate manager adopt 10.0.0.9:6379 --name db-2 --client-password",
	})
}

// copyCommand is "quorate manager copy".
func copyCommand() *cobra.Command {
	const number = `REPLICA is an ID from "quorate manager status copies", such as 101 or redis:101. Clients keep working.`
	return group(&cobra.Command{Use: "copy", Short: "Fail over or move replicas", Example: "quorate manager copy failover 101"},
		verb(managerCopy, "", &cobra.Command{
			Use: "failover REPLICA...", Short: "Replace a primary with another replica of its shard",
			Long: number, Example: "quorate manager copy failover 101",
		}),
		verb(managerCopy, "to", &cobra.Command{
			Use: "move REPLICA... --to MACHINE", Short: "Move replicas to another machine",
			Long: number, Example: "quorate manager copy move 101 --to 4",
		}),
	)
}
