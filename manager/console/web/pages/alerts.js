// When to warn, and whom. What holds now stands on the first page.

import {ask, get, getIfAny} from '../api.js'
import {databases, machines, may} from '../data.js'
import {act, field, form, h, named, replace, select} from '../dom.js'
import {changes, confirm, save, stale, update} from '../writes.js'

const words = {
	node_failed: 'A machine is down', node_memory: 'Its memory is used, %', node_cpu_utilization: 'Its processors are busy, %', node_net_throughput: 'Its network carries, bytes/s',
	node_persistent_storage: 'Its disk is full, %', node_ephemeral_storage: 'Its disk for temporary files is full, %', node_aof_slow_disk_io: 'It waits for the disk, %',
	node_insufficient_disk_aofrw: 'The disk has no room to write a log anew', node_checks_error: 'A server doesn’t run',
	cluster_node_joined: 'A machine joined', cluster_node_remove_completed: 'A machine left', cluster_multiple_nodes_down: 'Several machines are down', cluster_even_node_count: 'The number of machines is even',
	cluster_too_few_nodes_for_replication: 'There are too few machines for copies', cluster_inconsistent_rl_sw: 'Managers of several releases run', cluster_ram_overcommit: 'More memory is promised than there is',
	cluster_certs_about_to_expire: 'The certificate authority ends within, days',
	bdb_not_served: 'It isn’t served', bdb_full: 'It is full', bdb_size: 'Data take of its memory, %', bdb_high_throughput: 'More requests than, /s', bdb_low_throughput: 'Fewer requests than, /s',
	bdb_high_latency: 'An answer takes longer than, µs', bdb_long_running_action: 'A change takes longer than, hours', bdb_backup_delayed: 'A backup is late by, minutes', bdb_proxy_cert_expiring_soon: 'Its certificate ends within, days',
	bdb_log_archive_failing: 'Its log archive fails', bdb_restore_test_failing: 'Its restore test fails or is overdue',
	bdb_replica_src_high_syncer_lag: 'A region is late by, seconds', bdb_replica_src_syncer_connection_error: 'A region isn’t reached', bdb_replica_src_syncer_general_error: 'It is given up, or gets no writes of other regions',
}

export async function alerts() {
	const cluster = await getIfAny('/v1/cluster/alerts')
	if (!cluster) return h('p.quiet', 'This manager has no settings for warnings yet. The first page shows what needs somebody all the same.')
	const able = may('update_cluster'), [of, about, ways] = await Promise.all([get(`/v1/nodes/alerts/${machines[0].uid}`), get('/v1/cluster'), get('/v4/cluster/alerts')])
	const place = h('div'), own = databases.filter(db => may('update_bdb_alerts', db.uid))
	const settings = async which => {
		if (which === 'cluster') return replace(place, group({...cluster, ...of}, able, edit => update('/v1/cluster', now => ({alert_settings: edit(now.alert_settings)}))))
		const db = databases.find(db => db.uid === +which)
		replace(place, group(await get('/v1/bdbs/alerts/' + db.uid), own.includes(db), edit => update('/v1/bdbs/alerts/' + db.uid, edit, 'POST')))
	}
	const about1 = select([['cluster', 'the cluster and its machines'], ...databases.map(db => [db.uid, db.name])], 'cluster')
	about1.addEventListener('input', () => settings(about1.value).catch(error => replace(place, h('p.refused', error.message))))
	await settings('cluster')
	return [h('div.warnings', field('Warnings of', about1), place), h('section', h('h2', 'Who hears of it'), ways.ways.map(text => h('p', named(text))), (ways.problems ?? []).map(text => h('p', h('span.state.warn', text))), able && sender(about))]
}

// group has a line for each alert. Only what was changed is sent.
function group(all, able, store) {
	const said = h('p.help', {role: 'status'}), lines = Object.entries(all).map(([name, a]) => {
		const limit = a.threshold ?? a.change_value?.global_threshold, on = h('input', {type: 'checkbox', checked: a.enabled, disabled: !able})
		const least = limit !== undefined && h('input', {type: 'number', min: 0, step: 'any', value: limit === '0' ? '' : limit, disabled: !able, 'aria-label': words[name] ?? name})
		return {name, on, least, was: [on.checked, least && least.value], row: h('label', on, h('span', words[name] ?? name.replaceAll('_', ' ')), least)}
	})
	const rows = [lines.map(l => l.row), said]
	return able ? form(rows, 'Save', async () => {
		const changed = lines.filter(l => l.on.checked !== l.was[0] || l.least && l.least.value !== l.was[1])
		said.textContent = ''
		const edit = (l, now) => {
			const threshold = l.least && l.least.value !== l.was[1] && l.least.value
			if (threshold && +now.threshold !== +l.was[1]) throw stale('the threshold of ' + l.name)
			return {...(l.on.checked !== l.was[0] && {enabled: l.on.checked}), ...(threshold && {threshold})}
		}
		if (changed.length) await store(now => Object.fromEntries(changed.map(l => [l.name, edit(l, now[l.name])])))
		for (const l of changed) l.was = [l.on.checked, l.least && l.least.value]
		said.textContent = changed.length ? 'Saved.' : 'Nothing was changed.'
	}) : rows
}

const fields = [
	['smtp_host', 'Mail server', 'mail.example.com', 'Empty: no mails. Users choose on their page whether they get some.'], ['smtp_port', 'Its port', 'the usual one', ''], ['smtp_username', 'User there', '', ''], ['email_from', 'Mails come from', '', ''],
	['alert_webhook_url', 'Webhook', 'https://', 'Gets the same sentences, as JSON.'],
]

function sender(now) {
	const inputs = fields.map(([name, , placeholder]) => h('input', {value: now[name] || '', placeholder, spellcheck: 'false', autocomplete: 'off'})), said = h('p.help', {role: 'status'}), steps = h('ol.todo', {'aria-live': 'polite'})
	const tls = select([['', 'automatic'], ['starttls', 'STARTTLS'], ['tls', 'TLS from the beginning'], ['none', 'none']], now.smtp_tls_automatic ? '' : now.smtp_tls_mode), password = h('input', {type: 'password', placeholder: 'not changed', autocomplete: 'new-password'})
	const rows = fields.map(([, label, , help], i) => field(label, inputs[i], help))
	const ca = h('textarea.mono', {rows: 2, spellcheck: 'false', value: now.smtp_ca_cert ?? ''})
	rows.splice(3, 0, field('Password there', password), field('Encryption', tls, 'Automatic uses STARTTLS if the server offers it, and requires it for a login.'),
		field('CA certificate', ca, 'In PEM: the CA of the mail server, or its self-signed certificate. Empty: the system’s CAs.'))
	const values = () => ({...Object.fromEntries(fields.map(([name], i) => [name, name === 'smtp_port' ? +inputs[i].value : inputs[i].value])),
		smtp_tls_mode: tls.value, smtp_ca_cert: ca.value, ...(password.value && {smtp_password: password.value})})
	let initial = values()
	return [form([rows, said], 'Save who hears of it', async () => {
		const edited = changes(initial, values())
		const effects = [initial.smtp_host && 'smtp_host' in edited && 'The current mail server gets no more alerts, and its stored password is deleted.',
			initial.alert_webhook_url && 'alert_webhook_url' in edited && 'The current webhook gets no more alerts, and its URL and token are deleted.']
		said.textContent = ''
		if (effects.some(Boolean)) await confirm('Save', ...effects)
		await save('/v1/cluster', now, edited)
		const saved = await get('/v1/cluster')
		for (const key of Object.keys(edited).concat('smtp_port', 'smtp_tls_mode')) now[key] = saved[key] // the defaults of these two follow other fields
		password.value = ''
		initial = values()
		said.textContent = 'Saved.'
	}, act('Send a test', async () => {
		const answer = await ask('POST', '/v1/cluster/alerts/test', {}, {within: 60000})
		replace(steps, answer.steps.map(s => h('li', s.ok ? h('b', 'Yes: ') : [h('span.state.down', 'No'), ': '], `${s.way}, ${s.step}`, s.description && ': ' + s.description)))
	})), steps]
}
