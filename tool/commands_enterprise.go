package tool

import (
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/manager/rladmin"
)

// The commands that replace Redis Enterprise's tools.

// environmentHelp explains how rladmin and crdb-cli find a manager.
const environmentHelp = "It connects to the local manager, or to the one whose directory is in QUORATE_MANAGER_DIR. For another machine, set QUORATE_MANAGER_SERVER, QUORATE_MANAGER_USER, QUORATE_MANAGER_PASSWORD and QUORATE_MANAGER_CACERT."

// rladminCommand is "quorate rladmin".
func rladminCommand() *cobra.Command {
	return passThrough(runRLAdmin, &cobra.Command{
		Use:   "rladmin [WORD...]",
		Short: "Control the manager with the syntax of rladmin",
		Long: "Without arguments, it shows a prompt. " + environmentHelp + "\n\nIt supports these commands:\n\n  " +
			strings.ReplaceAll(strings.TrimSpace(rladmin.Help()), "\n", "\n  "),
		Example: "quorate rladmin status",
	})
}

// crdbCLICommand is "quorate crdb-cli".
func crdbCLICommand() *cobra.Command {
	const guid = " --crdb-guid GUID"
	const eu = " --instance fqdn=eu.example.com,username=admin@example.com,password=PASSWORD"
	const us = " --instance fqdn=us.example.com,username=admin@example.com,password=PASSWORD"
	return group(&cobra.Command{
		Use: "crdb-cli", Short: "Manage active-active databases with the syntax of crdb-cli",
		Long: environmentHelp, Example: "quorate crdb-cli crdb list",
	},
		group(&cobra.Command{Use: "crdb", Short: "Create, change and delete active-active databases", Example: "quorate crdb-cli crdb list"},
			leaf(crdbCommand(crdbCreate), &cobra.Command{
				Use:     "create --name NAME --memory-size SIZE --instance LIST...",
				Short:   "Create a database with an instance in each cluster",
				Long:    "This cluster must be one of the instances. A BOOLEAN is true, false, yes or no.",
				Example: "quorate crdb-cli crdb create --name db-1 --memory-size 1gb --port 12000" + eu + us,
			}),
			leaf(crdbCommand(crdbList), &cobra.Command{
				Use: "list", Short: "List the databases that have an instance in this cluster",
				Example: "quorate crdb-cli crdb list",
			}),
			leaf(crdbCommand(crdbGet), &cobra.Command{
				Use: "get" + guid, Short: "Show a database's settings",
				Example: "quorate crdb-cli crdb get" + guid,
			}),
			leaf(crdbCommand(crdbUpdate), &cobra.Command{
				Use: "update" + guid, Short: "Change the settings of all instances",
				Example: "quorate crdb-cli crdb update" + guid + " --memory-size 2gb",
			}),
			leaf(crdbCommand(crdbPlainTask(http.MethodDelete, "")), &cobra.Command{
				Use: "delete" + guid, Short: "Delete all instances and their data",
				Example: "quorate crdb-cli crdb delete" + guid,
			}),
			leaf(crdbCommand(crdbPlainTask(http.MethodPut, "/flush")), &cobra.Command{
				Use: "flush" + guid, Short: "Delete all keys in all instances",
				Example: "quorate crdb-cli crdb flush" + guid,
			}),
			leaf(crdbCommand(crdbAdd), &cobra.Command{
				Use: "add-instance" + guid + " --instance LIST", Short: "Add an instance in another cluster",
				Example: "quorate crdb-cli crdb add-instance" + guid + us,
			}),
			leaf(crdbCommand(crdbRemove), &cobra.Command{
				Use: "remove-instance" + guid + " --instance-id NUMBER", Short: "Delete an instance once the others have all its writes",
				Example: "quorate crdb-cli crdb remove-instance" + guid + " --instance-id 2",
			}),
			leaf(crdbCommand(crdbPurge), &cobra.Command{
				Use: "purge-instance" + guid + " --instance-id NUMBER", Short: "Delete this cluster's instance after its forced removal",
				Example: "quorate crdb-cli crdb purge-instance" + guid + " --instance-id 2",
			}),
			leaf(crdbCommand(crdbHealth), &cobra.Command{
				Use: "health-report" + guid, Short: "Show whether the instances can reach each other",
				Example: "quorate crdb-cli crdb health-report" + guid,
			}),
		),
		group(&cobra.Command{Use: "task", Short: "Show the progress of changes to active-active databases", Example: "quorate crdb-cli task list"},
			leaf(crdbCommand(crdbTaskStatus), &cobra.Command{
				Use: "status --task-id ID", Short: "Show a task and its errors",
				Example: "quorate crdb-cli task status --task-id ID",
			}),
			leaf(crdbCommand(crdbTaskList), &cobra.Command{
				Use: "list", Short: "List the tasks that this cluster received in the last day",
				Example: "quorate crdb-cli task list",
			}),
		),
	)
}
