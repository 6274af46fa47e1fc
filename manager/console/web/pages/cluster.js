// What holds for the whole cluster: passwords, certificates, and how it goes on when most machines are gone.

import {ask, get} from '../api.js'
import {cluster, machineBy, may} from '../data.js'
import {act, field, form, h, named, replace, table} from '../dom.js'
import {plain} from '../health.js'
import {changes, confirm, save} from '../writes.js'
import {tabs} from './database.js'

const fields = [
	['replace_after', 'Copies move after, s', 'When a machine stays away for so long, another one gets its copies.'],
	['login_lockout_threshold', 'Wrong passwords', 'So many lock a name. 0: none is locked.'], ['login_lockout_counter_reset_after', 'Within, s', ''], ['login_lockout_duration', 'Locked for, s', ''],
	['password_min_length', 'Letters of a password', 'At least, if passwords have to be complex.'], ['password_expiration_duration', 'Passwords last, days', '0: for ever.'],
]

export default async function () {
	const authority = await get('/v1/cluster/authority'), able = may('update_cluster')
	const controls = fields.map(([name]) => h('input', {type: 'number', min: 0, value: cluster[name], disabled: !able})), complex = h('input', {type: 'checkbox', checked: cluster.password_complexity, disabled: !able}), metrics = h('input', {type: 'checkbox', checked: cluster.metrics_auth, disabled: !able}), said = h('p.help', {role: 'status'})
	const rows = [fields.map(([, label, help], i) => field(label, controls[i], help)), h('label.tick', complex, h('span', h('b', 'Complex passwords'), h('span.help', 'Small and large letters, a digit and another character.'))),
		h('label.tick', metrics, h('span', h('b', 'Metrics need a login'), h('span.help', 'At port 8070, for Prometheus.'))), said]
	const values = () => ({...Object.fromEntries(fields.map(([name], i) => [name, +controls[i].value])), password_complexity: complex.checked, metrics_auth: metrics.checked})
	const loaded = values()
	return {title: 'Cluster', body: [h('h1', named(cluster.name)), tabs([['Machines', '#/machines'], ['Cluster', '#/cluster', true]], 'Machines'),
		h('section', h('h2', 'Settings'), able ? form(rows, 'Save', async () => {
			const edited = changes(loaded, values())
			const effects = [edited.metrics_auth && 'Prometheus gets no metrics until it logs in.', edited.password_expiration_duration > 0 && 'Passwords older than this expire immediately.']
			said.textContent = ''
			if (effects.some(Boolean)) await confirm('Save', ...effects)
			await save('/v1/cluster', loaded, edited)
			Object.assign(cluster, edited)
			Object.assign(loaded, edited)
			said.textContent = 'Saved.'
		}) : h('div', rows)),
		certificates(authority, able), able && recovery()]}
}

function certificates(now, able) {
	const place = h('section')
	const button = (label, action, effect) => act(label, async () => {
		await confirm(label, effect)
		draw(await ask('POST', '/v1/cluster/authority/' + action))
	})
	const draw = now => replace(place, h('h2', 'Certificates'), h('p', now.description, ' ', now.status_reason && plain(now.status_reason), able && now.status === 'replacing' && ' Sessions end with the old one: everybody logs in again then.'),
		h('div.tools', download(now.trusted_certificates), able && (now.status === 'replacing' ? button('End the old authority', 'retire', 'Clients that trust only the old ca.pem can no longer connect with TLS, and everybody must log in again. This cannot be undone.')
			: now.status === 'stays' && button('Replace the authority', 'replace', 'A new certificate authority is created and trusted beside the old one. You must then give the new ca.pem to all clients that verify certificates, and end the old authority.'))))
	draw(now)
	return place
}

/** download is a button for ca.pem, which clients need that verify certificates. */
export const download = text => h('button', {type: 'button', onclick: () => {
	const href = URL.createObjectURL(new Blob([text], {type: 'application/x-pem-file'}))
	h('a', {href, download: 'ca.pem'}).click()
	setTimeout(() => URL.revokeObjectURL(href), 10000)
}}, 'Download ca.pem')

const outcomes = {served: 'goes on', recovered: 'goes on with what one copy has', lost: 'waits for its machines', undecided: 'isn’t decided'}

// recovery is for when most machines are gone for good. It says first what would be lost.
function recovery() {
	const place = h('div')
	return h('section.remove', h('h2', 'When most machines are gone for good'), h('p', 'If they can come back with their disks, start them: nothing is lost. This says what would go on without them, and changes nothing yet.'),
		act('Say what would go on', async () => {
			const plan = await ask('POST', '/v1/bootstrap/recover_cluster?dry_run')
			const box = h('input', {type: 'checkbox', onchange: () => { go.firstChild.disabled = !box.checked }}), go = act('Go on without them', async () => { await ask('POST', '/v1/bootstrap/recover_cluster'); replace(place, h('p', 'It goes on. What was interrupted continues by itself.')) }, {kind: '.danger', disabled: true})
			replace(place, plan.needed ? [
				plan.nodes_away.length > 0 && h('p', 'Gone: ', plan.nodes_away.map(uid => machineBy(uid)?.name ?? 'machine ' + uid).join(', ')),
				table(['Database', 'Then', 'From'], plan.databases.map(db => [named(db.name), outcomes[db.outcome] ?? db.outcome, db.node_uid ? machineBy(db.node_uid)?.name : db.reason ?? ''])),
				h('label.tick.plain-tick', box, h('span', 'These machines don’t come back')), go,
			] : h('p', 'There is nothing to recover: most machines are there.'))
		}), place)
}
