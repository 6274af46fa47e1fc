// Machines: what they have to do, what is free, and how one leaves without harm.

import {ask} from '../api.js'
import {databaseBy, databases, findings, listen, machineBy, machines, may, me, refresh} from '../data.js'
import {act, copyable, h, named, renew, table} from '../dom.js'
import {bytes, GB, list, plural, span} from '../format.js'
import {graph} from '../graph.js'
import {said, state, todo} from '../health.js'
import {history, series} from '../stats.js'
import {confirm} from '../writes.js'
import {figures, tabs} from './database.js'
import {full} from './databases.js'

export default function ([uid]) {
	if (uid && !machineBy(uid)) return {title: 'Not found', body: h('div.empty', h('h1', 'There is no such machine.'), h('p', 'It may have left the cluster.'), h('a.button', {href: '#/machines'}, 'All machines'))}
	return uid ? one(+uid) : all()
}

function all() {
	const head = h('div'), rows = h('div.machines')
	const draw = () => {
		const up = machines.filter(m => m.up), down = machines.filter(m => !m.up), free = up.map(m => m.free)
		renew(head, h('h1', down.length ? `${list(down.map(m => m.name))} ${down.length > 1 ? 'are' : 'is'} down. ${plural(up.length, 'other')} ${up.length === 1 ? 'is' : 'are'} up.`
			: machines.length === 1 ? 'The machine is up.' : `All ${machines.length} machines are up.`),
		h('p.quiet', `${bytes(free.reduce((a, b) => a + b, 0))} of memory are free, at most ${bytes(Math.max(0, ...free))} on one machine.`))
		renew(rows, table(['Machine', 'State', 'Address', 'Zone', 'Memory promised', '#Free', '#Processors', '#Leads', '#Copies'], machines.map(m => {
			const on = databases.filter(db => db.copies.has(m.uid)), leads = on.filter(db => db.copies.get(m.uid) === 'leads').length
			return [h('a', {href: '#/machines/' + m.uid}, named(m.name)), condition(m), h('span.mono', m.addr), m.zone ? named(m.zone) : '–', full(1 - m.free / m.total),
				bytes(m.free), m.cores, leads, on.length - leads]
		})))
	}
	draw()
	listen(head, draw)
	return {title: 'Machines', body: [head, tabs([['Machines', '#/machines', true], ['Cluster', '#/cluster']], 'Machines'), rows,
		may('update_cluster') && h('section', h('h2', 'Add a machine'), h('p.quiet', 'Install Quorate there, start its manager, and open https://ADDRESS:8443 there, or type this on it:'),
			copyable(`quorate manager join ${machines[0].addr} --user ${me.email || me.name} --askpass`)),
		figures('All machines', interval => lines('cluster', null, interval)),
	]}
}

function condition(m) {
	if (!m.up) return h('span.state.' + (m.serving ? 'warn' : 'down'), m.serving ? 'Manager down' : 'Down', m.away > 0 && ' for ' + span(m.away))
	if (m.problems.length) return h('span.state.warn', 'A server is down')
	if (m.leaving) return h('span.state.busy', 'Leaving')
	if (m.maintenance) return h('span.state.note', 'Maintenance')
	return m.syncing ? h('span.state.busy', 'Gets data') : h('span.quiet', 'Up')
}

async function lines(kind, uid, interval) {
	const s = await history(kind, uid, interval, ['cpu_user', 'cpu_system', 'free_memory', 'ingress_bytes', 'egress_bytes', 'total_req', 'conns', 'persistent_storage_free'])
	const one = (field, scale) => series(s, {all: field}, scale)
	return [
		graph({title: 'Requests', unit: 'per second', series: one('total_req')}),
		graph({title: 'Processors', unit: '%', most: 100, series: one(s => 100 * (s.cpu_user + s.cpu_system))}),
		graph({title: 'Memory free', unit: 'GB', digits: 1, series: one('free_memory', 1 / GB)}),
		graph({title: 'Network', unit: 'MB per second', digits: 1, series: series(s, {in: 'ingress_bytes', out: 'egress_bytes'}, 1e-6)}),
		graph({title: 'Connections', unit: 'open', series: one('conns')}),
		graph({title: 'Disk free', unit: 'GB', digits: 1, series: one('persistent_storage_free', 1 / GB)}),
	]
}

function one(uid) {
	const head = h('div'), on = h('section'), leave = h('section.remove'), title = machineBy(uid).name
	let was = ''
	const draw = () => {
		const m = machineBy(uid)
		if (!m) return renew(head, h('h1', `${title} has left the cluster.`))
		renew(head, h('div.head.title', h('h1', named(m.name)), condition(m)),
			h('p.quiet', [m.addr, m.zone && 'zone ' + m.zone, bytes(m.memory), plural(m.cores, 'processor'), m.version && 'Quorate ' + m.version, m.manages && 'manages the cluster'].filter(Boolean).join(', ')),
			h('ul.needs', findings.filter(f => f.node_uid === uid).map(f => h('li', state(f), h('p', said(f.text), todo(f))))),
			!m.up && h('section', h('h2', 'What to do'),
				h('ol.todo', h('li', 'Start it. Its databases go on by themselves, with all acknowledged writes.'),
					h('li', 'If only the manager has ended: ', h('code', 'systemctl start quorate-manager')),
					h('li', 'If it is gone for good, remove it below. Databases whose only copy is there have to be deleted first.'))))
		const here = databases.filter(db => db.copies.has(uid))
		renew(on, h('h2', `${plural(here.length, 'database')} on it`), h('ul.many',
			here.map(db => h('li', h('span.part.' + db.copies.get(uid), {role: 'img', 'aria-label': db.copies.get(uid)}), ' ', h('a', {href: '#/database/' + db.uid}, named(db.name))))))
		const now = [m.up, m.maintenance, m.leaving, m.stops].join()
		if (may('start_node_action') && now !== was) leave.replaceChildren(...buttons(m))
		was = now
	}
	draw()
	listen(head, draw)
	return {title, body: [head, on, figures('Figures', interval => lines('nodes', uid, interval)), may('start_node_action') && leave]}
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
		m.up && h('p', m.maintenance ? 'Databases have left the machine, or are about to. New ones stay away until you end it.'
			: 'Databases leave the machine, and new ones stay away, until you end it. ' + (stop.length ? `Until ${list(stop.map(db => db.name))} has left, don’t switch it off.` : 'Clients only have to connect again.')),
		m.up && h('div.tools', m.maintenance ? act('End maintenance', run('maintenance_off')) : act('Begin maintenance', run('maintenance_on'))),
		h('h3', 'For good'),
		h('p', m.up ? 'Its databases move to other machines first. Then it leaves the cluster, and deletes what it has.' : 'The machine leaves the cluster for good. If it comes back it deletes what it has.',
			!m.up && only.length > 0 && ` ${list(only.map(db => db.name))} ${only.length > 1 ? 'have their' : 'has its'} only copy here.`),
		m.leaving ? h('p.quiet', 'It is leaving.') : [h('label.tick.plain-tick', box, h('span', 'Remove ', named(m.name))), h('div.tools', removing)]].flat().filter(Boolean)
}
