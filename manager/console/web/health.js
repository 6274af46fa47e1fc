// How things are, in a few words for where there is no room for the manager's sentences. What it says is never worked out again here.

import {databaseBy, databases, findings, machines} from './data.js'
import {h, named} from './dom.js'
import {clock, date, list, percent} from './format.js'

const levels = {error: 'down', warning: 'warn', info: 'note'}
const words = {
	not_served: 'Unavailable', bdb_not_served: 'Unavailable', full: 'Out of memory', bdb_full: 'Out of memory', recovered: 'Recovered with loss', certificate_ends: 'Certificate expiry', one_loss_stops: 'No redundancy',
	node_failed: 'Machine down', manager_down: 'Manager down', server_failed: 'Server down', node_checks_error: 'Server down', leaving: 'Being removed', two_machines: 'Two machines', no_zone: 'No zone',
	several_releases: 'Mixed versions', open_to_all: 'No password', alerts_undelivered: 'Alert not delivered', no_memory_limit: 'No memory limit', changing: 'In progress',
	node_memory: 'Low memory', node_persistent_storage: 'Low disk space', node_ephemeral_storage: 'Low disk space', node_insufficient_disk_aofrw: 'Low disk space', node_cpu_utilization: 'High CPU usage',
	node_net_throughput: 'High traffic', node_aof_slow_disk_io: 'Slow disk', cluster_ram_overcommit: 'Overcommitted', cluster_certs_about_to_expire: 'CA expiry', cluster_inconsistent_rl_sw: 'Mixed versions',
	cluster_quorum_lost: 'Majority lost', cluster_multiple_nodes_down: 'Machines down', cluster_even_node_count: 'Even machine count', cluster_too_few_nodes_for_replication: 'Too few machines',
	cluster_node_joined: 'Machine joined', cluster_node_remove_completed: 'Machine removed', bdb_proxy_cert_expiring_soon: 'Certificate expiry',
	bdb_size: 'Nearly full', bdb_high_throughput: 'High throughput', bdb_low_throughput: 'Low throughput', bdb_high_latency: 'High latency', bdb_long_running_action: 'Long action',
	bdb_backup_delayed: 'Backup delayed', bdb_log_archive_failing: 'Log archive failing', bdb_restore_test_failing: 'Restore test failed', bdb_capture_backlog: 'Capture backlog', users_rejected: 'ACL rejected',
	bdb_replica_src_high_syncer_lag: 'Replication lag', bdb_replica_src_syncer_connection_error: 'Region unreachable', bdb_replica_src_syncer_general_error: 'Region out of sync',
}
const under = {pending: 'Creating', 'active-change-pending': 'Updating', 'delete-pending': 'Deleting', 'import-pending': 'Importing', 'creation-failed': 'Creation failed', recovery: 'Recovering'}

/** roles names what a machine holds of a database. */
export const roles = {leads: 'primary', copy: 'replica', witness: 'witness', filling: 'syncing', gone: 'unreachable'}

/** trouble is the state of a database in a few words, or nothing if all is well. */
export function trouble(db) {
	const own = findings.filter(f => f.bdb_uid === db.uid), worst = own.find(f => f.level !== 'info')
	if (db.status === 'creation-failed') return {level: 'down', text: under[db.status]}
	if (worst) return {level: levels[worst.level], text: worst.type === 'full' ? percent(db.used / db.room) + ' full' : words[worst.type] ?? worst.type}
	if (db.status !== 'active') return {level: 'busy', text: under[db.status] ?? db.status}
	const parts = [...db.copies.values()]
	if (parts.includes('filling')) return {level: 'busy', text: 'Syncing'}
	if (parts.includes('gone')) return {level: 'warn', text: db.parts.some(s => s.status !== 'active') ? 'Replica down' : 'Witness down'}
	if (db.open_to_all && !db.mutual) return {level: 'note', text: 'No password'}
	return null
}

/** failedMachines returns the names of the machines that are down and host one of the databases. */
export const failedMachines = all => machines.filter(m => !m.serving && all.some(db => db?.copies.has(m.uid))).map(m => m.name)

/** areDown returns a clause such as "re1 and re2 are down". @param {string[]} names */
export const areDown = names => `${list(names, 5)} ${names.length > 1 ? 'are' : 'is'} down`

/** state is a finding's mark and word. */
export function state(f) {
	const db = f.type === 'full' && databaseBy(f.bdb_uid)
	return h('span.state.' + (f.type === 'changing' ? 'busy' : levels[f.level] ?? 'note'), db ? percent(db.used / db.room) + ' full' : words[f.type] ?? f.type.replaceAll('_', ' '))
}

/** said is a sentence of the manager: machines have their names, and what it is about is a link. */
export function said(text, uid, links = true) {
	const db = uid && databaseBy(uid), parts = []
	let rest = text.replace(/(\d)([KMGT]?B)\b/g, '$1\u00a0$2').replaceAll("n't", 'n’t')
		.replace(/(?:(\d{4}-\d\d-\d\d) )?\b(\d\d:\d\d)(?::\d\d)? UTC/g, (_, day, at) => {
			const time = Date.parse(`${day ?? new Date().toISOString().slice(0, 10)}T${at}Z`)
			return (day ? date(time) + ', ' : '') + clock(time)
		})
	if (db && rest.startsWith(db.name + ' ')) {
		parts.push(h('a', {href: '#/database/' + uid}, named(db.name)))
		rest = rest.slice(db.name.length)
	}
	const pattern = /\b(?:[Mm]achines?|[Nn]odes?) (\d+(?:(?:, | and | or )\d+)*)/g
	let at = 0
	for (const found of rest.matchAll(pattern)) {
		const numbers = found[1].split(/(\d+)/).filter(Boolean), first = found[0].slice(0, -found[1].length).replace(/node/i, n => n === 'Node' ? 'Machine' : 'machine')
		const generic = numbers.some(n => /\d/.test(n) && (machines.find(m => m.uid === +n)?.name ?? 'machine ').startsWith('machine '))
		parts.push(rest.slice(at, found.index), numbers.map((n, i) => {
			if (!/\d/.test(n)) return n
			const name = generic ? (i ? '' : first) + n : machines.find(m => m.uid === +n).name
			return links ? h('a', {href: '#/machines/' + n}, name) : name
		}))
		at = found.index + found[0].length
	}
	return [...parts, rest.slice(at)]
}

/** textOf is what the manager says of an event, as a sentence of the log. */
export function textOf(e) {
	const text = (e.sentence || e.description || e.type.replaceAll('_', ' ')).replace(/\.$/, '')
	return /^[a-z]+ /.test(text) && !databases.some(db => text.startsWith(db.name + ' ')) ? text.charAt(0).toUpperCase() + text.slice(1) : text // but names stay as they are
}

/** plain is said without links, for the line below a field. */
export const plain = text => said(text, 0, false)

/** todo is what one can do about a finding: a page, or the manager's own words. */
export function todo(f) {
	const settings = uid => `#/database/${uid}/settings`, open = databases.find(db => db.open_to_all && !db.mutual), endless = databases.find(db => !db.room)
	const page = {
		full: f.bdb_uid && ['Raise the limit', settings(f.bdb_uid)], bdb_backup_delayed: f.bdb_uid && ['Backups', `#/database/${f.bdb_uid}/backups`], certificate_ends: f.bdb_uid && ['Replace the certificate', settings(f.bdb_uid)],
		open_to_all: open && ['Set a password', '#/database/' + open.uid], no_memory_limit: endless && ['Set a limit', settings(endless.uid)],
		two_machines: ['Add a machine', '#/machines'], alerts_undelivered: ['Alert delivery', '#/alerts/delivery'], no_zone: ['Set the zone', '#/machines/' + f.node_uid],
	}[f.type]
	if (f.type.startsWith('bdb_replica_src_')) return [' ', h('a.go', {href: `#/database/${f.bdb_uid}/regions`}, 'Regions')]
	if (page) return [' ', h('a.go', {href: page[1]}, page[0])]
	if (!f.action) return null
	return /^quorate |: quorate /.test(f.action) ? [' ', h('code', f.action)] : [' ', said(f.action)]
}
