// The whole cluster: its details and metrics, its settings and certificates, and recovery from the loss of most machines.

import {ask, get} from '../api.js'
import {download} from '../csv.js'
import {cluster, databases, listen, machineName, machines, may} from '../data.js'
import {act, facts, field, form, h, named, renew, replace, table, tabs} from '../dom.js'
import {bytes, count, millis, span} from '../format.js'
import {plain} from '../health.js'
import {changes, confirm, save} from '../writes.js'
import {busiestShards, machineCharts} from './metrics.js'
import {usage} from './usage.js'

const parts = {'': ['Overview', overview], settings: ['Settings', settings], usage: ['Usage report', usage]}

export default async function ([part = '']) {
	const [title, show] = parts[part] ?? parts['']
	return {title: 'Cluster, ' + title, body: [h('h1', named(cluster.name)),
		tabs(Object.entries(parts).map(([key, [text]]) => [text, '#/cluster' + (key && '/' + key), key === part]), 'Cluster'), await show()]}
}

function overview() {
	const details = h('div'), busiest = h('div'), sum = (all, name) => all.reduce((total, one) => total + one[name], 0)
	const distinct = (all, name) => [...new Set(all.map(one => one[name]).filter(Boolean))].sort().join(', ')
	const draw = () => {
		renew(details, facts({Machines: `${machines.filter(m => m.up).length} of ${machines.length} up`, Databases: databases.length, Shards: sum(databases, 'shards_count'),
			'RAM for databases': bytes(sum(machines, 'memory')), 'Unreserved RAM': bytes(sum(machines.filter(m => m.up), 'free')), 'Quorate version': distinct(machines, 'version'), 'Redis version': distinct(databases, 'redis_version'),
			'Rack-zone awareness': distinct(machines, 'zone') || 'No zones', 'Uptime since creation': span(Date.now() - Date.parse(cluster.created_time))}))
		renew(busiest, h('h2', 'Busiest databases'), table(['Database', '#Ops/sec', '#Latency', '#Memory'], databases.filter(db => db.available).sort((a, b) => b.requests - a.requests).slice(0, 10).map(db => [
			h('a', {href: `#/database/${db.uid}/metrics`}, named(db.name)), count(db.requests), db.latency ? millis(db.latency) : '–', db.used == null ? '–' : bytes(db.used)]), 'No database is available.'))
	}
	draw()
	listen(details, draw)
	return [details, machineCharts('cluster', null), h('section.two', busiest, busiestShards())]
}

const fields = [
	['replace_after', 'Replica HA grace period (s)', 'If a machine is down for this long, other machines take over its replicas. 0 means never.'],
	['cm_session_timeout_minutes', 'Session timeout (min)', 'Idle console users must log in again after this time.'],
	['login_lockout_threshold', 'Lockout threshold', 'The number of failed logins that lock a user. 0 disables the lockout.'],
	['login_lockout_counter_reset_after', 'Lockout window (s)', 'How long a failed login counts toward the threshold.'],
	['login_lockout_duration', 'Lockout duration (s)', 'With 0, the user stays locked until an administrator unlocks the account.'],
	['password_min_length', 'Minimum password length', 'Applies if password complexity is required.'], ['password_expiration_duration', 'Password expiration (days)', '0 means never.'],
]

async function settings() {
	const authority = await get('/v1/cluster/authority'), able = may('update_cluster')
	const controls = fields.map(([name]) => h('input', {type: 'number', min: 0, value: cluster[name], disabled: !able})), complex = h('input', {type: 'checkbox', checked: cluster.password_complexity, disabled: !able}), metrics = h('input', {type: 'checkbox', checked: cluster.metrics_auth, disabled: !able}), said = h('p.help', {role: 'status'})
	const rows = [fields.map(([, label, help], i) => field(label, controls[i], help)), h('label.tick', complex, h('span', h('b', 'Password complexity'), h('span.help', 'Requires lowercase and uppercase letters, a digit and a special character.'))),
		h('label.tick', metrics, h('span', h('b', 'Metrics authentication'), h('span.help', 'Prometheus must log in to read port 8070.'))), said]
	const values = () => ({...Object.fromEntries(fields.map(([name], i) => [name, +controls[i].value])), password_complexity: complex.checked, metrics_auth: metrics.checked})
	const loaded = values()
	return [
		h('div', able ? form(rows, 'Save', async () => {
			const edited = changes(loaded, values())
			const effects = [edited.metrics_auth && 'Prometheus gets no metrics until it logs in.', edited.password_expiration_duration > 0 && 'Passwords older than this expire immediately.']
			said.textContent = ''
			if (effects.some(Boolean)) await confirm('Save', ...effects)
			await save('/v1/cluster', loaded, edited)
			Object.assign(cluster, edited)
			Object.assign(loaded, edited)
			said.textContent = 'Saved.'
		}) : h('div', rows)),
		certificates(authority, able), able && recovery()]
}

function certificates(now, able) {
	const place = h('section')
	const button = (label, action, effect) => act(label, async () => {
		await confirm(label, effect)
		draw(await ask('POST', '/v1/cluster/authority/' + action))
	})
	const draw = now => replace(place, h('h2', 'Certificates'), h('p', now.description, ' ', now.status_reason && plain(now.status_reason), able && now.status === 'replacing' && ' Retiring the old CA ends all console sessions.'),
		h('div.tools', act('Download ca.pem', () => download('ca.pem', 'application/x-pem-file', now.trusted_certificates)), able && (now.status === 'replacing' ? button('Retire the old CA', 'retire', 'Clients that trust only the old ca.pem can no longer connect with TLS, and everybody must log in again. This cannot be undone.')
			: now.status === 'stays' && button('Replace the CA', 'replace', 'A new certificate authority is created and trusted beside the old one. You must then give the new ca.pem to all clients that verify certificates, and retire the old CA.'))))
	draw(now)
	return place
}

const outcomes = {served: 'continues', recovered: 'continues from one replica', lost: 'waits for its machines', undecided: 'undecided'}

// recovery is for when most machines are gone for good. It says first what would be lost.
function recovery() {
	const place = h('div')
	return h('section.remove', h('h2', 'Cluster recovery'), h('p', 'Use this if most machines are permanently lost. If they can return with their disks, start them instead, which loses nothing. The preview makes no changes.'),
		act('Preview recovery', async () => {
			const plan = await ask('POST', '/v1/bootstrap/recover_cluster?dry_run')
			const box = h('input', {type: 'checkbox', onchange: () => { go.firstChild.disabled = !box.checked }}), go = act('Recover the cluster', async () => { await ask('POST', '/v1/bootstrap/recover_cluster'); replace(place, h('p', 'Recovery has started. Interrupted actions resume automatically.')) }, {kind: '.danger', disabled: true})
			replace(place, plan.needed ? [
				plan.nodes_away.length > 0 && h('p', 'Unreachable: ', plan.nodes_away.map(machineName).join(', ')),
				table(['Database', 'Outcome', 'Source'], plan.databases.map(db => [named(db.name), outcomes[db.outcome] ?? db.outcome, db.node_uid ? machineName(db.node_uid) : db.reason ?? ''])),
				h('label.tick.plain-tick', box, h('span', 'These machines are permanently lost')), go,
			] : h('p', 'There is nothing to recover: a majority of the machines is up.'))
		}), place)
}
