// When to warn, and whom. What holds now stands on the first page.

import {ask, get, getIfAny} from '../api.js'
import {databases, machines, may} from '../data.js'
import {act, field, form, h, named, replace, select} from '../dom.js'

const words = {
	node_failed: 'A machine is down', node_memory: 'Its memory is used, %', node_cpu_utilization: 'Its processors are busy, %', node_net_throughput: 'Its network carries, bytes/s',
	node_persistent_storage: 'Its disk is full, %', node_ephemeral_storage: 'Its disk for temporary files is full, %', node_aof_slow_disk_io: 'It waits for the disk, %',
	node_insufficient_disk_aofrw: 'The disk has no room to write a log anew', node_checks_error: 'A server doesn’t run',
	cluster_node_joined: 'A machine joined', cluster_node_remove_completed: 'A machine left', cluster_multiple_nodes_down: 'Several machines are down', cluster_even_node_count: 'The number of machines is even',
	cluster_too_few_nodes_for_replication: 'There are too few machines for copies', cluster_inconsistent_rl_sw: 'Managers of several releases run', cluster_ram_overcommit: 'More memory is promised than there is',
	cluster_certs_about_to_expire: 'The certificate authority ends within, days',
	bdb_not_served: 'It isn’t served', bdb_full: 'It is full', bdb_size: 'Data take of its memory, %', bdb_high_throughput: 'More requests than, /s', bdb_low_throughput: 'Fewer requests than, /s',
	bdb_high_latency: 'An answer takes longer than, µs', bdb_long_running_action: 'A change takes longer than, hours', bdb_backup_delayed: 'A backup is late by, minutes', bdb_proxy_cert_expiring_soon: 'Its certificate ends within, days',
	bdb_replica_src_high_syncer_lag: 'A region is late by, seconds', bdb_replica_src_syncer_connection_error: 'A region isn’t reached', bdb_replica_src_syncer_general_error: 'It is given up, or gets no writes of other regions',
}

export async function alerts() {
	const cluster = await getIfAny('/v1/cluster/alerts')
	if (!cluster) return h('p.quiet', 'This manager has no settings for warnings yet. The first page shows what needs somebody all the same.')
	const able = may('update_cluster'), [of, about, ways] = await Promise.all([get(`/v1/nodes/alerts/${machines[0].uid}`), get('/v1/cluster'), get('/v4/cluster/alerts')])
	const place = h('div'), own = databases.filter(db => may('update_bdb_alerts', db.uid))
	const settings = async which => {
		if (which === 'cluster') return replace(place, group({...cluster, ...of}, able, changed => ask('PUT', '/v1/cluster', {alert_settings: changed})))
		const db = databases.find(db => db.uid === +which)
		replace(place, group(await get('/v1/bdbs/alerts/' + db.uid), own.includes(db), changed => ask('POST', '/v1/bdbs/alerts/' + db.uid, changed)))
	}
	const about1 = select([['cluster', 'the cluster and its machines'], ...databases.map(db => [db.uid, db.name])], 'cluster')
	about1.addEventListener('input', () => settings(about1.value).catch(error => replace(place, h('p.refused', error.message))))
	await settings('cluster')
	return [h('div.warnings', field('Warnings of', about1), place), h('section', h('h2', 'Who hears of it'), ways.ways.map(text => h('p', named(text))), (ways.problems ?? []).map(text => h('p', h('span.state.warn', text))), able && sender(about))]
}

// group has a line for each alert. Only what was changed is sent.
function group(all, able, save) {
	const said = h('p.help', {role: 'status'}), lines = Object.entries(all).map(([name, a]) => {
		const limit = a.threshold ?? a.change_value?.global_threshold, on = h('input', {type: 'checkbox', checked: a.enabled, disabled: !able})
		const least = limit !== undefined && h('input', {type: 'number', min: 0, step: 'any', value: limit === '0' ? '' : limit, disabled: !able, 'aria-label': words[name] ?? name})
		return {name, on, least, was: [on.checked, least && least.value], row: h('label', on, h('span', words[name] ?? name.replaceAll('_', ' ')), least)}
	})
	const rows = [lines.map(l => l.row), said]
	return able ? form(rows, 'Save', async () => {
		const changed = lines.filter(l => l.on.checked !== l.was[0] || l.least && l.least.value !== l.was[1])
		said.textContent = ''
		if (changed.length) await save(Object.fromEntries(changed.map(l => [l.name, {enabled: l.on.checked, ...(l.least && l.least.value && {threshold: l.least.value})}])))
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
	const tls = select([['starttls', 'STARTTLS'], ['tls', 'TLS from the beginning'], ['none', 'none']], now.smtp_tls_mode || 'starttls'), password = h('input', {type: 'password', placeholder: 'not changed', autocomplete: 'new-password'})
	const rows = fields.map(([, label, , help], i) => field(label, inputs[i], help))
	rows.splice(3, 0, field('Password there', password), field('Encryption', tls))
	return [form([rows, said], 'Save who hears of it', async () => {
		const changed = Object.fromEntries(fields.map(([name], i) => [name, name === 'smtp_port' ? +inputs[i].value : inputs[i].value]).filter(([name, value]) => value !== (now[name] || (name === 'smtp_port' ? 0 : ''))))
		if (tls.value !== (now.smtp_tls_mode || 'starttls')) changed.smtp_tls_mode = tls.value
		if (password.value) changed.smtp_password = password.value
		said.textContent = ''
		if (Object.keys(changed).length) await ask('PUT', '/v1/cluster', changed)
		now = await get('/v1/cluster')
		said.textContent = 'Saved.'
	}, act('Send a test', async () => {
		const answer = await ask('POST', '/v1/cluster/alerts/test', {}, {within: 60000})
		replace(steps, answer.steps.map(s => h('li', s.ok ? h('b', 'Yes: ') : [h('span.state.down', 'No'), ': '], `${s.way}, ${s.step}`, s.description && ': ' + s.description)))
	})), steps]
}
