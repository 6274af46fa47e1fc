// Machines: what they have to do, what is free, and how one leaves without harm.

import {ask, get} from '../api.js'
import {databaseBy, databases, findings, listen, machineBy, machines, may, me, refresh, silentSince} from '../data.js'
import {act, copyable, facts, field, form, h, named, renew, replace, table} from '../dom.js'
import {bytes, list, plural, span} from '../format.js'
import {roles, said, state, todo} from '../health.js'
import {confirm} from '../writes.js'
import {full} from './databases.js'
import {machineCharts} from './metrics.js'

export default function ([uid]) {
	if (uid && !machineBy(uid)) return {title: 'Not found', body: h('div.empty', h('h1', 'This machine does not exist.'), h('p', 'It may have left the cluster.'), h('a.button', {href: '#/machines'}, 'All machines'))}
	return uid ? one(+uid) : all()
}

function all() {
	const head = h('div'), rows = h('div.machines'), join = h('div')
	const draw = () => {
		const up = machines.filter(m => m.up), down = machines.filter(m => !m.up), free = up.map(m => m.free)
		renew(head, h('h1', silentSince ? 'The status of the machines is unknown.' : down.length ? `${list(down.map(m => m.name))} ${down.length > 1 ? 'are' : 'is'} down. ${plural(up.length, 'other')} ${up.length === 1 ? 'is' : 'are'} up.`
			: machines.length === 1 ? 'The machine is up.' : `All ${machines.length} machines are up.`),
		h('p.quiet', `${bytes(free.reduce((a, b) => a + b, 0))} of memory is available for databases, at most ${bytes(Math.max(0, ...free))} on one machine.`))
		renew(rows, table(['Machine', 'Status', 'IP address', 'Zone', 'Reserved memory', '#Unreserved', '#Cores', '#Primaries', '#Replicas'], machines.map(m => {
			const on = shardsOn(m.uid), leads = on.filter(s => s.role === 'master').length
			return [h('a', {href: '#/machines/' + m.uid}, named(m.name)), condition(m), h('span.mono', m.addr), m.zone ? named(m.zone) : '–', full(1 - m.free / m.total),
				bytes(m.free), m.cores, leads, on.length - leads]
		})))
		const command = `quorate manager join ${up[0]?.addr ?? 'ADDRESS'} --user ${me.email || me.name} --askpass`
		if (!join.textContent.startsWith(command)) replace(join, copyable(command))
	}
	draw()
	listen(head, draw)
	return {title: 'Machines', body: [head, h('section', h('h2', 'Machines (nodes)'), rows),
		may('update_cluster') && h('section', h('h2', 'Add a machine'), h('p.quiet', 'Install Quorate on it and start its manager. Then open its console on port 8443, or run this command on it:'), join),
	]}
}

const shardsOn = uid => databases.flatMap(db => db.parts).filter(s => +s.node_uid === uid)

function condition(m) {
	if (silentSince) return h('span.quiet', 'Unknown')
	if (!m.up) return h('span.state.' + (m.serving ? 'warn' : 'down'), m.serving ? 'Manager down' : 'Down', m.away > 0 && ' for ' + span(m.away))
	if (m.problems.length) return h('span.state.warn', 'Server down')
	if (m.leaving) return h('span.state.busy', 'Being removed')
	if (m.maintenance) return h('span.state.note', 'Maintenance')
	return m.syncing ? h('span.state.busy', 'Syncing') : h('span.quiet', 'Up')
}

function one(uid) {
	const head = h('div'), on = h('section'), leave = h('section.remove'), title = machineBy(uid).name
	let was = '', details = {}
	const draw = () => {
		const m = machineBy(uid)
		if (!m) return renew(head, h('h1', `${title} has left the cluster.`))
		renew(head, h('div.head.title', h('h1', named(m.name)), condition(m)),
			facts({'Node ID': uid, 'Host name': m.host, 'IP address': m.addr, 'External addresses': details.external_addr?.join(', '), 'Zone (rack ID)': m.zone || 'None',
				'Operating system': details.os_version, Architecture: details.os_version && details.architecture, Cores: m.cores, 'RAM for databases': bytes(m.memory), Shards: shardsOn(uid).length,
				Version: m.version, 'Manager uptime': m.up && details.uptime && span(details.uptime * 1000), 'Manager role': m.up && (m.manages ? 'Leader' : 'Follower')}),
			h('ul.needs', findings.filter(f => f.node_uid === uid).map(f => h('li', state(f), h('p', said(f.text), todo(f))))),
			!m.up && h('section', h('h2', 'What to do'),
				h('ol.todo', h('li', 'Start the machine. Its databases resume automatically, with all acknowledged writes.'),
					h('li', 'If only the manager has stopped, run ', h('code', 'systemctl start quorate-manager')),
					h('li', 'If the machine is permanently lost, delete the databases whose only replica it holds, and remove it below.'))))
		const here = databases.filter(db => db.copies.has(uid))
		renew(on, h('h2', `${plural(here.length, 'database')} on this machine`), h('ul.many',
			here.map(db => h('li', h('span.part.' + db.copies.get(uid), {role: 'img', 'aria-label': roles[db.copies.get(uid)], title: roles[db.copies.get(uid)]}), ' ', h('a', {href: '#/database/' + db.uid}, named(db.name))))))
		const now = [m.up, m.maintenance, m.leaving, m.stops].join()
		if (may('start_node_action') && now !== was) leave.replaceChildren(...buttons(m))
		was = now
	}
	draw()
	listen(head, draw)
	get('/v1/nodes/' + uid).then(found => { details = found; draw() }).catch(() => {})
	return {title, body: [head, on, machineCharts('nodes', uid), may('update_node') && zone(machineBy(uid)), may('start_node_action') && leave]}
}

function zone(m) {
	const input = h('input', {value: m.zone, maxlength: 64, spellcheck: 'false', autocomplete: 'off'}), result = h('div', {role: 'status'})
	return h('section', h('h2', 'Zone'), form([field('Zone (rack ID)', input, 'Replicas are placed in different zones where possible.'), result], 'Change zone', async () => {
		if (databases.some(db => db.rack_aware)) await confirm('Change zone', 'If replicas of a rack-aware database then share a zone, one of them moves, and its clients must reconnect.')
		const {notices} = await ask('PUT', '/v1/nodes/' + m.uid, {rack_id: input.value.trim()})
		replace(result, ['The zone is saved.', ...notices].map(text => h('p.help', text)))
		await refresh()
	}))
}

// buttons are how a machine leaves for a while, or for good.
function buttons(m) {
	const stop = m.stops.map(databaseBy).filter(Boolean), run = action => async () => {
		if (action === 'maintenance_on') await confirm('Begin maintenance', ['Databases move away from ', named(m.name), ', and their clients must reconnect.'])
		await ask('POST', `/v1/nodes/${m.uid}/actions/${action}`)
		await refresh()
	}
	const only = databases.filter(db => db.copies.has(m.uid) && db.copies.size === 1)
	const box = h('input', {type: 'checkbox', onchange: () => { removing.firstChild.disabled = !box.checked }}), removing = act('Remove from cluster', run('remove'), {disabled: true})
	return [h('h2', m.up ? 'Maintenance' : 'Remove'),
		m.up && h('p', m.maintenance ? 'The machine is in maintenance mode. Its databases move to other machines, and it gets no new ones.'
			: 'In maintenance mode, the machine’s databases move to other machines, and it gets no new ones. ' + (stop.length ? `Keep it running until these have moved: ${list(stop.map(db => db.name))}.` : 'Clients must reconnect.')),
		m.up && h('div.tools', m.maintenance ? act('End maintenance', run('maintenance_off')) : act('Begin maintenance', run('maintenance_on'))),
		h('h3', 'Remove permanently'),
		h('p', m.up ? 'Its databases move to other machines first. Then it leaves the cluster, and deletes its data.' : 'The machine leaves the cluster permanently. If it returns, it deletes its data.',
			!m.up && only.length > 0 && ` ${list(only.map(db => db.name))} ${only.length > 1 ? 'have their' : 'has its'} only replica here.`),
		m.leaving ? h('p.quiet', 'The machine is being removed.') : [h('label.tick.plain-tick', box, h('span', 'Remove ', named(m.name))), h('div.tools', removing)]].flat().filter(Boolean)
}
