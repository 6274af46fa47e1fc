// How things are, in a few words for where there is no room for the manager's sentences. What it says is never worked out again here.

import {databaseBy, databases, findings, machines} from './data.js'
import {h, named} from './dom.js'
import {clock, date, percent} from './format.js'

const levels = {error: 'down', warning: 'warn', info: 'note'}
const words = {
	not_served: 'Not served', full: 'Full', recovered: 'Went on with a loss', certificate_ends: 'Certificate ends', one_loss_stops: 'One loss stops it',
	node_failed: 'Machine down', manager_down: 'Manager down', server_failed: 'A server is down', leaving: 'Leaving', two_machines: 'Two machines',
	several_releases: 'Several releases', open_to_all: 'No password', alerts_undelivered: 'Nobody was told', no_memory_limit: 'No limit', changing: 'Under way',
	node_memory: 'Memory is full', node_persistent_storage: 'Disk is full', node_ephemeral_storage: 'Disk is full', node_insufficient_disk_aofrw: 'Disk is full', node_cpu_utilization: 'Busy', node_net_throughput: 'Much traffic',
	node_aof_slow_disk_io: 'Slow disk', cluster_ram_overcommit: 'Memory', cluster_certs_about_to_expire: 'Certificates end', bdb_size: 'Nearly full', bdb_high_throughput: 'Many requests', bdb_low_throughput: 'Few requests',
	bdb_backup_delayed: 'No backup', bdb_log_archive_failing: 'Log archive fails', bdb_restore_test_failing: 'Restore test fails', bdb_high_latency: 'Slow', bdb_long_running_action: 'Takes long',
	bdb_replica_src_high_syncer_lag: 'A region is late', bdb_replica_src_syncer_connection_error: 'A region is away', bdb_replica_src_syncer_general_error: 'Out of step',
}
const under = {pending: 'Being made', 'active-change-pending': 'Changing', 'delete-pending': 'Being deleted', 'import-pending': 'Importing', 'creation-failed': 'Not made', recovery: 'Recovering'}

/** trouble is the state of a database in a few words, or nothing if all is well. */
export function trouble(db) {
	const own = findings.filter(f => f.bdb_uid === db.uid), worst = own.find(f => f.level !== 'info')
	if (db.status === 'creation-failed') return {level: 'down', text: under[db.status]}
	if (worst) return {level: levels[worst.level], text: worst.type === 'full' ? percent(db.used / db.room) + ' full' : words[worst.type] ?? worst.type}
	if (db.status !== 'active') return {level: 'busy', text: under[db.status] ?? db.status}
	const parts = [...db.copies.values()]
	if (parts.includes('filling')) return {level: 'busy', text: 'Copying'}
	if (parts.includes('gone')) return {level: 'warn', text: 'A copy is missing'}
	if (db.open_to_all) return {level: 'note', text: 'No password'}
	return null
}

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
	const settings = uid => `#/database/${uid}/settings`, open = databases.find(db => db.open_to_all), endless = databases.find(db => !db.room)
	const page = {
		full: f.bdb_uid && ['Raise the limit', settings(f.bdb_uid)], bdb_backup_delayed: f.bdb_uid && ['Backups', `#/database/${f.bdb_uid}/backups`], certificate_ends: f.bdb_uid && ['Replace it', settings(f.bdb_uid)],
		open_to_all: open && ['Set a password', '#/database/' + open.uid], no_memory_limit: endless && ['Set a limit', settings(endless.uid)],
		two_machines: ['Add a machine', '#/machines'], alerts_undelivered: ['Who hears of it', '#/log/alerts'],
	}[f.type]
	if (f.type.startsWith('bdb_replica_src_')) return [' ', h('a.go', {href: `#/database/${f.bdb_uid}/regions`}, 'Its regions')]
	if (page) return [' ', h('a.go', {href: page[1]}, page[0])]
	if (!f.action) return null
	return /^quorate |: quorate /.test(f.action) ? [' ', h('code', f.action)] : [' ', said(f.action)]
}
