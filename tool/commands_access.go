package tool

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/quorate/quorate/manager/remote"
)

// The manager's commands about users and permissions.

// generatedHelp explains where a new password comes from.
const generatedHelp = "Unless you pass --choose, the password is generated and shown only once."

// userCommand is "quorate manager user".
func userCommand() *cobra.Command {
	return group(&cobra.Command{
		Use: "user", Short: "Manage the cluster's users",
		Long:    "These users can log in to the managers if one of their roles has a management level other than none, and to each database for which one of their roles has an ACL.",
		Example: "quorate manager user list",
	},
		verb(managerPeople, "", &cobra.Command{Use: "list", Short: "List the users", Example: "quorate manager user list"}),
		verb(managerPeople, "role email choose", &cobra.Command{
			Use: "create NAME --role ROLE", Short: "Create a user", Long: generatedHelp,
			Example: "quorate manager user create ann --role 'DB Viewer' --email ann@example.com",
		}),
		verb(managerPeople, "role email name", &cobra.Command{
			Use: "change USER", Short: "Change a user's roles, email address or name",
			Example: "quorate manager user change ann --role 'DB Viewer' --role Analysts",
		}),
		verb(managerPeople, "choose", &cobra.Command{
			Use: "password USER", Short: "Replace a user's password", Long: generatedHelp,
			Example: "quorate manager user password ann --choose",
		}),
		verb(managerPeople, "choose", &cobra.Command{
			Use: "add-password USER", Short: "Give a user an additional password", Long: generatedHelp,
			Example: "quorate manager user add-password ann",
		}),
		verb(managerPeople, "", &cobra.Command{
			Use: "remove-password USER", Short: "Remove one of a user's passwords", Long: "It prompts for the password to remove.",
			Example: "quorate manager user remove-password ann",
		}),
		verb(managerPeople, "", &cobra.Command{
			Use: "delete USER", Short: "Delete a user and close the user's database connections",
			Example: "quorate manager user delete ann",
		}),
	)
}

// roleCommand is "quorate manager role".
func roleCommand() *cobra.Command {
	return group(&cobra.Command{
		Use: "role", Short: "Manage roles",
		Long:    "A role defines what its users may do with the cluster (--management) and, through an ACL, with the data of each database (grant).",
		Example: "quorate manager role list",
	},
		verb(managerRole, "", &cobra.Command{Use: "list", Short: "List the roles", Example: "quorate manager role list"}),
		verb(managerRole, "management database", &cobra.Command{
			Use: "create NAME", Short: "Create a role",
			Example: "quorate manager role create Analysts --management db_viewer --database db-1",
		}),
		verb(managerRole, "management database name", &cobra.Command{
			Use: "change ROLE", Short: "Change a role's permissions or name",
			Example: "quorate manager role change Analysts --management db_member",
		}),
		verb(managerRole, "", &cobra.Command{
			Use: "grant ROLE DATABASE ACL", Short: "Give a role access to a database's data, limited by an ACL",
			Long:    `If DATABASE is "all" or "*", the ACL applies to all databases, including future ones. A grant for one database takes precedence there.`,
			Example: "quorate manager role grant Analysts db-1 Reports\nquorate manager role grant Analysts all Reports",
		}),
		verb(managerRole, "", &cobra.Command{
			Use: "revoke ROLE DATABASE", Short: "Remove a role's access to a database's data",
			Long:    `If DATABASE is "all" or "*", it removes the grant for all databases. Grants for single databases remain.`,
			Example: "quorate manager role revoke Analysts db-1",
		}),
		verb(managerRole, "", &cobra.Command{Use: "delete ROLE", Short: "Delete a role", Example: "quorate manager role delete Analysts"}),
	)
}

// aclCommand is "quorate manager acl".
func aclCommand() *cobra.Command {
	const rule = `RULE uses the syntax of Redis's ACL SETUSER. If it starts with a dash, put "--" before it.`
	return group(&cobra.Command{
		Use: "acl", Short: "Manage the ACLs that limit access to data",
		Long: "An ACL is a named set of Redis ACL rules, which several roles can share.", Example: "quorate manager acl list",
	},
		verb(managerACL, "", &cobra.Command{Use: "list", Short: "List the ACLs", Example: "quorate manager acl list"}),
		verb(managerACL, "", &cobra.Command{
			Use: "create NAME RULE...", Short: "Create an ACL", Long: rule,
			Example: "quorate manager acl create Reports '+@read ~report:*'",
		}),
		verb(managerACL, "", &cobra.Command{
			Use: "change ACL RULE...", Short: "Replace an ACL's rules", Long: rule + " The change also applies to open connections.",
			Example: "quorate manager acl change Reports '+@read ~report:* ~public:*'",
		}),
		verb(managerACL, "", &cobra.Command{Use: "delete ACL", Short: "Delete an ACL", Example: "quorate manager acl delete Reports"}),
	)
}

// clientUserCommand is "quorate manager client-user".
func clientUserCommand() *cobra.Command {
	return group(&cobra.Command{
		Use: "client-user", Short: "Manage users that exist in only one database",
		Long: `Give each application such a user, so that its password works nowhere else. An adopted server keeps its users in this form.

To set the password of the user "default", run "quorate manager database change" with --client-password.`,
		Example: "quorate manager client-user list db-1",
	},
		verb(managerUser, "", &cobra.Command{
			Use: "list DATABASE", Short: "List a database's own users", Example: "quorate manager client-user list db-1",
		}),
		verb(managerUser, "acl choose", &cobra.Command{
			Use: "create DATABASE USER", Short: "Create a user in a database", Long: generatedHelp,
			Example: "quorate manager client-user create db-1 shop --acl Reports",
		}),
		verb(managerUser, "", &cobra.Command{
			Use: "acl DATABASE USER ACL", Short: "Give a user a different ACL", Example: "quorate manager client-user acl db-1 shop Reports",
		}),
		verb(managerUser, "", &cobra.Command{
			Use: "password DATABASE USER", Short: "Replace a user's password",
			Long:    "It prompts for the new password, or reads it from standard input. The user's open connections continue; to close them, remove the user.",
			Example: "quorate manager client-user password db-1 shop",
		}),
		verb(managerUser, "choose", &cobra.Command{
			Use: "add-password DATABASE USER", Short: "Give a user a second password",
			Long:    generatedHelp + ` Both passwords are then valid. Once the application uses the new one, run "remove-password".`,
			Example: "quorate manager client-user add-password db-1 shop",
		}),
		verb(managerUser, "", &cobra.Command{
			Use: "remove-password DATABASE USER", Short: "Remove one of a user's passwords",
			Long:    "It prompts for the password to remove, or reads it from standard input.",
			Example: "quorate manager client-user remove-password db-1 shop",
		}),
		verb(managerUser, "", &cobra.Command{
			Use: "remove DATABASE USER", Short: "Remove a user and close the user's connections",
			Example: "quorate manager client-user remove db-1 shop",
		}),
	)
}

// settingsHelp lists the settings of LDAP or single sign-on.
func settingsHelp(s *remote.Settings) string {
	return "Each setting has the form NAME=VALUE.\n\n" + settingsIntro + strings.Join(s.Names(), ", ") + "."
}

// managerLDAPCommand is "quorate manager ldap".
func managerLDAPCommand() *cobra.Command {
	ldap := externalLoginCommand(remote.LDAP)
	return group(&cobra.Command{
		Use: "ldap", Short: "Configure LDAP login to the managers and databases",
		Long: settingsHelp(remote.LDAP), Example: "quorate manager ldap show",
	},
		verb(ldap, "", &cobra.Command{Use: "show", Short: "Show the LDAP settings", Example: "quorate manager ldap show"}),
		verb(ldap, "secret", &cobra.Command{
			Use: "set [NAME=VALUE...]", Short: "Change LDAP settings",
			Long:    "Pass --secret to set the password of the service account. " + settingsHelp(remote.LDAP),
			Example: "quorate manager ldap set uris=ldaps://ldap1.example bind_dn=cn=service,dc=example 'user_dn_query=ou=users,dc=example (uid=%u)' dn_group_attr=memberOf --secret",
		}),
		verb(ldap, "no-password", &cobra.Command{
			Use: "test USER", Short: "Try a user's login and show each step", Example: "quorate manager ldap test alice",
		}),
		verb(ldap, "", &cobra.Command{Use: "delete", Short: "Delete the LDAP settings, which disables LDAP login", Example: "quorate manager ldap delete"}),
	)
}

// ssoCommand is "quorate manager sso".
func ssoCommand() *cobra.Command {
	sso := externalLoginCommand(remote.SSO)
	return group(&cobra.Command{
		Use: "sso", Short: "Configure single sign-on with OpenID Connect",
		Long: settingsHelp(remote.SSO), Example: "quorate manager sso show",
	},
		verb(sso, "", &cobra.Command{Use: "show", Short: "Show the single sign-on settings", Example: "quorate manager sso show"}),
		verb(sso, "secret", &cobra.Command{
			Use: "set [NAME=VALUE...]", Short: "Change single sign-on settings",
			Long:    "Pass --secret to set the client secret, which the provider shows with the client ID. " + settingsHelp(remote.SSO),
			Example: "quorate manager sso set issuer=https://login.example.com client_id=quorate address=https://console.example.com:8443 --secret",
		}),
		verb(sso, "", &cobra.Command{Use: "test", Short: "Check the connection to the provider and show each step", Example: "quorate manager sso test"}),
		verb(sso, "", &cobra.Command{Use: "delete", Short: "Delete the settings, which disables single sign-on", Example: "quorate manager sso delete"}),
	)
}

// groupCommand is "quorate manager group".
func groupCommand() *cobra.Command {
	return group(&cobra.Command{
		Use: "group", Short: "Map LDAP and single sign-on groups to roles",
		Long: "The members of a mapped group can log in, and have its roles.", Example: "quorate manager group list",
	},
		verb(managerGroup, "", &cobra.Command{Use: "list", Short: "List the group mappings", Example: "quorate manager group list"}),
		verb(managerGroup, "role dn group", &cobra.Command{
			Use: "create NAME (--dn DN | --group NAME) --role ROLE", Short: "Map a group to roles",
			Example: `# Map an LDAP group
quorate manager group create Readers --dn cn=readers,ou=groups,dc=example --role 'DB Viewer'

# Map a group of the single sign-on provider
quorate manager group create Operators --group ops --role Admin`,
		}),
		verb(managerGroup, "role dn group", &cobra.Command{
			Use: "change NAME --role ROLE", Short: "Change a group mapping", Example: "quorate manager group change Readers --role Analysts",
		}),
		verb(managerGroup, "", &cobra.Command{Use: "delete NAME", Short: "Delete a group mapping", Example: "quorate manager group delete Readers"}),
	)
}

// unlockCommand is "quorate manager unlock".
func unlockCommand() *cobra.Command {
	return leaf(managerUnlock, &cobra.Command{
		Use: "unlock EMAIL", Short: "Unlock an account that was locked after wrong passwords",
		Long:    "On a machine of the cluster, the system user that runs the manager can do this without a password.",
		Example: "quorate manager unlock admin@example.com",
	})
}
