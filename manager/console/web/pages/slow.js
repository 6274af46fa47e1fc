// Commands that took long, of all machines together.

import {ask, get, getIfAny} from '../api.js'
import {machineBy, may} from '../data.js'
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
		const commands = found.commands ?? [], away = Object.keys(found.unanswered ?? {}).map(uid => machineBy(uid)?.name ?? 'machine ' + uid)
		renew(list, away.length > 0 && h('p', h('span.state.warn', 'Not complete'), ` Those of ${away.join(', ')} are missing.`),
			table(['Time', '#Ran for', 'Command', 'Client', 'At'], commands.map(c => {
				const time = Date.parse(c.time)
				return [h('span.still', {title: date(time)}, second(time)), millis(c.duration), h('code.long', c.command.join(' ')), [c.client, c.client_name && [' ', named(c.client_name)]], machineBy(c.node_uid)?.name ?? '']
			}), filter.value ? 'No slow command has this in it.' : 'There was no slow command.'),
			found.total > commands.length && h('p.quiet', `These are the newest of ${count(found.total)}.`))
	}

	load().catch(fails)
	return h('section', h('div.head', h('p', 'Commands that ran for longer than ', h('code', 'slowlog-log-slower-than'), ' allows.'),
		h('div.tools', filter, may('update_bdb', db.uid) && act('Empty the list', async () => {
			await confirm('Empty the list', 'The slow log is deleted on all machines of this database.')
			await ask('DELETE', path)
			await load()
		}))), list, servers(db))
}

// servers shows the end of what the database's servers have written, each on its machine.
function servers(db) {
	const found = h('div')
	return h('section', h('h2', 'What its servers write'), h('p.quiet', 'The end of their logs.'), act('Show them', async () => {
		const all = await get(`/v1/bdbs/${db.uid}/logs`)
		replace(found, (all.servers ?? all).map(s => [h('h3', machineBy(s.node_uid)?.name ?? 'machine ' + s.node_uid), s.error ? h('p.refused', s.error) : h('pre', {tabindex: 0}, s.lines.join('\n'))]))
	}), found)
}
