// Commands that took long, of all machines together.

import {ask, get, getIfAny} from '../api.js'
import {downloadCSV} from '../csv.js'
import {machineName, may} from '../data.js'
import {act, h, named, renew, replace, table} from '../dom.js'
import {count, date, millis, second} from '../format.js'
import {confirm} from '../writes.js'

export function slow(db) {
	const list = h('div'), path = `/v1/bdbs/${db.uid}/slowlog`
	const filter = h('input', {type: 'search', placeholder: 'Command, key or client', 'aria-label': 'Filter slow commands', oninput: () => load().catch(fails)})
	const fails = error => renew(list, h('p.refused', error.message))
	let turn = 0

	async function load() {
		const mine = ++turn, found = await getIfAny(`${path}?search=${encodeURIComponent(filter.value.trim())}`)
		if (mine !== turn) return
		if (!found) return renew(list, h('p.quiet', 'This manager doesn’t list them yet. ', h('code', `redis-cli -p ${db.port} SLOWLOG GET`), ' does.'))
		const commands = found.commands ?? [], away = Object.keys(found.unanswered ?? {}).map(machineName)
		renew(list, away.length > 0 && h('p', h('span.state.warn', 'Incomplete'), ` The entries from ${away.join(', ')} are missing.`),
			table(['Time', '#Duration', 'Command', 'Client', 'Machine'], commands.map(c => {
				const time = Date.parse(c.time)
				return [h('span.still', {title: date(time)}, second(time)), millis(c.duration), h('code.long', c.command.join(' ')), [c.client, c.client_name && [' ', named(c.client_name)]], machineName(c.node_uid)]
			}), filter.value ? 'No entry matches.' : 'The slow log is empty.'),
			found.total > commands.length && h('p.quiet', `These are the newest of ${count(found.total)}.`))
	}

	async function exportAll() {
		const {commands} = await get(`${path}?limit=1000&search=${encodeURIComponent(filter.value.trim())}`)
		downloadCSV(db.name + '-slowlog.csv', [['time', 'duration_us', 'command', 'client', 'client_name', 'machine'],
			...commands.map(c => [c.time, c.duration, c.command.join(' '), c.client, c.client_name, machineName(c.node_uid)])])
	}

	load().catch(fails)
	return h('section', h('div.head', h('p', 'Commands that exceeded the ', h('a', {href: `#/database/${db.uid}/settings/slowlog_log_slower_than`}, 'slow log threshold'), '.'),
		h('div.tools', filter, act('Export CSV', exportAll), may('update_bdb', db.uid) && act('Reset slow log', async () => {
			await confirm('Reset slow log', 'The slow log is deleted on all machines of this database.')
			await ask('DELETE', path)
			await load()
		}))), list, servers(db))
}

// servers shows the end of what the database's servers have written, each on its machine.
function servers(db) {
	const found = h('div')
	return h('section', h('h2', 'Server logs'), h('p.quiet', 'The latest lines from each server of this database.'), act('Show server logs', async () => {
		const all = await get(`/v1/bdbs/${db.uid}/logs`)
		replace(found, (all.servers ?? all).map(s => [h('h3', machineName(s.node_uid)), s.error ? h('p.refused', s.error) : h('pre', {tabindex: 0}, s.lines.join('\n'))]))
	}), found)
}
