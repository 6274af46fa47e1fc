// What the search can find: pages, databases, machines and settings, by their usual names.

import {databases, machines, may} from './data.js'
import {groups} from './pages/fields.js'

// Each entry has a title, an address, more words to match, and the permission that it requires.
const pages = [
	['Databases', 'databases', 'endpoints home'],
	['Create database', 'create', 'new add OSS Cluster API', 'create_bdb'],
	['Create an Active-Active database', 'create/everywhere', 'geo-distributed CRDB participating clusters', 'create_bdb'],
	['Machines', 'machines', 'nodes join maintenance rack zone'],
	['Cluster', 'cluster', 'dashboard metrics top spots busiest hot shards version uptime'],
	['Cluster settings', 'cluster/settings', 'certificates CA TLS lockout password policy complexity expiration session timeout Prometheus recovery replica HA'],
	['Usage report', 'cluster/usage', 'billing CSV export'],
	['Alerts', 'alerts', 'warnings'],
	['Alert settings', 'alerts/settings', 'alerts thresholds'],
	['Alert delivery', 'alerts/delivery', 'alerts email SMTP server webhook notifications'],
	['Users', 'access/users', 'access control RBAC', 'view_all_users_info'],
	['Roles', 'access/roles', 'access control RBAC permissions all databases', 'update_role'],
	['Redis ACLs', 'access/rules', 'access control ACL builder rules used by', 'update_redis_acl'],
	['LDAP', 'access/ldap', 'Active Directory bind DN user base mappings', 'view_all_ldap_mappings_info'],
	['Single sign-on', 'access/sso', 'SSO OIDC OpenID Connect', 'config_sso'],
	['My account', 'access/me', 'change password log out logout'],
	['Log', 'log', 'logs events audit CSV export', 'view_logged_events'],
	['Actions', 'log/actions', 'tasks jobs progress', 'view_logged_events'],
]

const databasePages = [
	['Overview', '', 'failover fail over migrate endpoint connect replicas witness'],
	['Metrics', 'metrics', 'charts latency p50 p99 percentiles evictions expirations hit ratio'],
	['Data', 'data/keys', 'keys browser TTL RedisInsight'],
	['Command prompt', 'data/prompt', 'redis-cli terminal workbench flush'],
	['Clients', 'data/clients', 'connections disconnect kill'],
	['Memory analysis', 'data/memory', 'largest big keys bigkeys memkeys prefix'],
	['Search indexes', 'data/indexes', 'FT.SEARCH query schema vector full-text'],
	['Captures and leases', 'data/captures', 'CDC changes backlog locks'],
	['Configuration', 'settings', 'settings edit delete upgrade'],
	['Password', 'settings/password', 'requirepass AUTH', 'update_bdb'],
	['Database users', 'users', 'ACL roles access'],
	['Backups', 'backups', 'restore import export point-in-time'],
	['Regions', 'regions', 'replica of active-passive active-active'],
	['Slow log', 'slow', 'slowlog server logs', 'view_debugging_info'],
	...Object.entries(groups).flatMap(([group, all]) => all.map(f => [f.label, 'settings/' + f.name, [group, f.also, f.name, f.name.replaceAll('_', '-')].join(' ')])),
]

/** @typedef {{text: string, href: string, where: string, also: string}} Place */

/**
 * find returns the places that match all words, the best first. A page that every database has is
 * listed for the open database first, and for others after the remaining matches.
 * @param {string} query @returns {Place[]}
 */
export function find(query) {
	const words = query.toLowerCase().split(/\s+/).filter(Boolean), open = +/^#\/database\/(\d+)/.exec(location.hash)?.[1]
	const has = text => words.every(word => text.toLowerCase().includes(word)), matches = p => has(`${p.text} ${p.where} ${p.also}`)
	const sorted = databases.toSorted((a, b) => (b.uid === open) - (a.uid === open))
	const perDatabase = databasePages.map(([text, path, also, right]) => sorted.filter(db => !right || may(right, db.uid))
		.map(db => ({text, href: `#/database/${db.uid}/${path}`, where: db.name, also})).filter(matches))
	const best = [
		...databases.map(db => ({text: db.name, href: '#/database/' + db.uid, where: 'port ' + db.port, also: db.tags.map(t => `${t.key}=${t.value}`).join(' ')})),
		...machines.map(m => ({text: m.name, href: '#/machines/' + m.uid, where: m.addr, also: m.zone})),
		...pages.filter(([, , , right]) => !right || may(right)).map(([text, path, also]) => ({text, href: '#/' + path, where: 'page', also})),
		...perDatabase.flatMap(all => all.slice(0, 1)),
	].filter(matches)
	const score = ({text, where}) => (text.toLowerCase() === words.join(' ')) + has(text) + has(`${text} ${where}`)
	return [...best.sort((a, b) => score(b) - score(a)), ...perDatabase.flatMap(all => all.slice(1))]
}
