// The clients that are connected to a database.

import {machineName} from '../../data.js'
import {act, h, replace, sentence, table} from '../../dom.js'
import {count, plural, span} from '../../format.js'
import {confirmAction} from '../../writes.js'
import {valueOf} from './session.js'
import {line, literal} from './text.js'

const maxRows = 200

// parse reads the reply of CLIENT LIST. An incomplete last line has no line break, and is dropped.
function parse(text, machine) {
	const lines = text.replace(/\\./g, found => found === '\\n' ? '\n' : found).split('\n').slice(0, -1)
	return lines.map(row => ({...Object.fromEntries(row.split(' ').map(pair => pair.split(/=(.*)/))), machine}))
}

/** connections returns the tool. @param {import('./session.js').Session} session */
export function connections(session) {
	const list = h('div'), status = h('p', {role: 'status'}, 'Loading…'), wrong = h('div')
	const filter = h('input', {type: 'search', placeholder: 'Address, name or user', 'aria-label': 'Filter clients', oninput: draw})
	const run = async (machine, ...args) => (await session.post('commands', {node_uid: machine, commands: [line(...args)]})).replies[0]
	let all = [], links = 0, problems = []

	async function load() {
		problems = []
		const listed = (await Promise.all(session.machines().map(async machine => {
			try {
				const {replies: [reply, own]} = await session.post('commands', {node_uid: machine, commands: ['CLIENT LIST', 'CLIENT INFO']})
				if (reply.omitted) problems.push('There are too many clients to list them all.')
				return parse(valueOf(reply), machine).filter(c => !own.value.startsWith(`id=${c.id} `))
			} catch (error) {
				problems.push((machine ? machineName(machine) + ': ' : '') + sentence(error))
				return []
			}
		}))).flat()
		all = listed.filter(c => !c.flags.includes('L'))
		links = listed.length - all.length
		draw()
	}

	const disconnect = c => act('Disconnect', async () => {
		await confirmAction('Disconnect', async () => valueOf(await run(c.machine, 'CLIENT', 'KILL', 'ID', c.id, 'ADDR', c.addr)),
			['This closes the connection from ', literal(c.addr), '. The client can connect again.'])
		await load()
	}, {kind: '.small', 'aria-label': 'Disconnect ' + (c.name || c.addr)})

	function draw() {
		const word = filter.value.trim().toLowerCase(), found = all.filter(c => [c.addr, c.name, c.user].join(' ').toLowerCase().includes(word))
		const unknown = problems.length > 0 && !all.length
		replace(wrong, problems.map(text => h('p.refused', text)))
		replace(status, !unknown && plural(all.length, 'client') + '.', links > 0 && ` Other regions also have ${plural(links, 'replication link')} open.`,
			found.length > maxRows && ` The first ${count(maxRows)} are shown: use the filter.`)
		replace(list, !unknown && table(['Address', 'Name', 'User', 'Library', 'Connected to', '#Age', '#Idle', 'Last command', ''], found.slice(0, maxRows).map(c => [
			literal(c.addr), c.name && literal(c.name), literal(c.user), c['lib-name'] && literal(c['lib-name']), literal(c.laddr),
			span(c.age * 1000), span(c.idle * 1000), c.cmd, disconnect(c)]), word ? 'No client matches.' : 'No client is connected.'))
	}

	load()
	return [h('div.head', status, h('div.tools', filter, act('Refresh', load))), wrong, list]
}
