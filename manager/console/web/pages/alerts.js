// Alerts: those that are active, their thresholds, and how they are delivered.

import {ask, get} from '../api.js'
import {databases, listen, machines, may} from '../data.js'
import {act, field, form, h, named, renew, replace, select, sentence, table, tabs} from '../dom.js'
import {date, second} from '../format.js'
import {said, state, todo} from '../health.js'
import {changes, confirm, save, stale, update} from '../writes.js'

const words = {
	node_failed: 'Machine failed', node_memory: 'Machine memory usage above (%)', node_cpu_utilization: 'CPU usage above (%)', node_net_throughput: 'Network throughput above (bytes/s)',
	node_persistent_storage: 'Persistent storage usage above (%)', node_ephemeral_storage: 'Ephemeral storage usage above (%)', node_aof_slow_disk_io: 'Disk I/O wait above (%)',
	node_insufficient_disk_aofrw: 'Insufficient disk space for an AOF rewrite', node_checks_error: 'Health check failed: a server is not running',
	cluster_node_joined: 'Machine joined', cluster_node_remove_completed: 'Machine removed', cluster_multiple_nodes_down: 'Multiple machines down', cluster_even_node_count: 'Even number of machines',
	cluster_too_few_nodes_for_replication: 'Too few machines for replication', cluster_inconsistent_rl_sw: 'Machines run different versions', cluster_ram_overcommit: 'Allocated memory exceeds capacity',
	cluster_certs_about_to_expire: 'CA expires within (days)',
	bdb_not_served: 'Database unavailable', bdb_full: 'Memory limit reached', bdb_size: 'Dataset size above (% of the limit)', bdb_high_throughput: 'Throughput higher than (ops/sec)', bdb_low_throughput: 'Throughput lower than (ops/sec)',
	bdb_high_latency: 'Latency higher than (µs)', bdb_long_running_action: 'Action running longer than (hours)', bdb_backup_delayed: 'Periodic backup delayed by (minutes)', bdb_proxy_cert_expiring_soon: 'Certificate expires within (days)',
	bdb_log_archive_failing: 'Log archive failing', bdb_restore_test_failing: 'Restore test failed or overdue', bdb_capture_backlog: 'Capture backlog above (MB)',
	bdb_replica_src_high_syncer_lag: 'Region replication lag above (seconds)', bdb_replica_src_syncer_connection_error: 'Region unreachable', bdb_replica_src_syncer_general_error: 'Region removed or out of sync',
}

const parts = {'': ['Active alerts', active], settings: ['Alert settings', settings], delivery: ['Delivery', delivery]}

export default async function ([part = '']) {
	const [title, show] = parts[part] ?? parts['']
	return {title, body: [h('h1', 'Alerts'), tabs(Object.entries(parts).map(([key, [text]]) => [text, '#/alerts' + (key && '/' + key), key === part]), 'Alerts'), await show()]}
}

const isNotice = a => ['cluster_node_joined', 'cluster_node_remove_completed'].includes(a.alert)

function row(a) {
	const finding = {...a, type: a.alert, level: a.severity}, time = Date.parse(a.time), when = h('span.still', `${date(time)}, ${second(time)}`), text = said(a.text, a.bdb_uid)
	return a.recovering ? [h('span.state.note', 'Recovering'), when, h('span', 'The cause has ended, and the alert will clear automatically.', h('p.help', 'Original message: ', text))] : [state(finding), when, h('span', text, todo(finding))]
}

async function active() {
	const list = h('div')
	const draw = () => get('/v4/cluster/alerts').then(({alerts}) => renew(list, table(['Alert', 'Raised', 'Description'], alerts.filter(a => !isNotice(a)).map(row), 'No alert is active.'),
		alerts.some(isNotice) && h('section', h('h2', 'Notifications of the last 24 hours'), table(['Event', 'Time', 'Description'], alerts.filter(isNotice).map(row)))),
	error => renew(list, h('p.refused', sentence(error))))
	await draw()
	listen(list, draw)
	return [list, h('p.help.foot', 'Most conditions must last for 30 seconds or two minutes before they raise an alert. The Databases page shows them immediately.')]
}

async function settings() {
	const place = h('div'), scope = select([['cluster', 'Cluster and machines'], ...databases.map(db => [db.uid, db.name])], 'cluster')
	const draw = async () => {
		const which = scope.value, path = '/v1/bdbs/alerts/' + which
		const shown = which !== 'cluster' ? group(await get(path), may('update_bdb_alerts', +which), edit => update(path, edit, 'POST'))
			: group({...await get('/v1/cluster/alerts'), ...await get('/v1/nodes/alerts/' + machines[0].uid)}, may('update_cluster'),
				edit => update('/v1/cluster', now => ({alert_settings: edit(now.alert_settings)})))
		if (which === scope.value) replace(place, shown)
	}
	scope.addEventListener('input', () => draw().catch(error => replace(place, h('p.refused', sentence(error)))))
	await draw()
	return h('div.warnings', field('Alerts for', scope), place)
}

async function delivery() {
	const [about, {ways, problems}] = await Promise.all([get('/v1/cluster'), get('/v4/cluster/alerts')])
	return [h('div.intro', ways.map(text => h('p', named(text))), problems.map(text => h('p', h('span.state.warn', 'Not delivered'), ' ', text))), may('update_cluster') && sender(about)]
}

// group has a line for each alert. Only what was changed is sent.
function group(all, able, store) {
	const status = h('p.help', {role: 'status'}), lines = Object.entries(all).map(([name, a]) => {
		const limit = a.threshold ?? a.change_value?.global_threshold, on = h('input', {type: 'checkbox', checked: a.enabled, disabled: !able})
		const least = limit !== undefined && h('input', {type: 'number', min: 0, step: 'any', value: limit === '0' ? '' : limit, disabled: !able, 'aria-label': words[name] ?? name})
		return {name, on, least, was: [on.checked, least && least.value], row: h('label', on, h('span', words[name] ?? name.replaceAll('_', ' ')), least)}
	})
	const rows = [lines.map(l => l.row), status]
	return able ? form(rows, 'Save', async () => {
		const changed = lines.filter(l => l.on.checked !== l.was[0] || l.least && l.least.value !== l.was[1])
		status.textContent = ''
		const edit = (l, now) => {
			const threshold = l.least && l.least.value !== l.was[1] && l.least.value
			if (threshold && +now.threshold !== +l.was[1]) throw stale('the threshold of ' + l.name)
			return {...(l.on.checked !== l.was[0] && {enabled: l.on.checked}), ...(threshold && {threshold})}
		}
		if (changed.length) await store(now => Object.fromEntries(changed.map(l => [l.name, edit(l, now[l.name])])))
		for (const l of changed) l.was = [l.on.checked, l.least && l.least.value]
		status.textContent = changed.length ? 'Saved.' : 'Nothing was changed.'
	}) : rows
}

const fields = [
	['smtp_host', 'SMTP server', 'mail.example.com', 'Leave it empty to send no email. Turn on Email alerts for each recipient under Access control.'], ['smtp_port', 'SMTP port', 'default', ''], ['smtp_username', 'SMTP user name', '', ''], ['email_from', 'Sender address', '', ''],
	['alert_webhook_url', 'Webhook URL', 'https://', 'Receives each alert as JSON.'],
]

function sender(now) {
	const inputs = fields.map(([name, , placeholder]) => h('input', {value: now[name] || '', placeholder, spellcheck: 'false', autocomplete: 'off'})), status = h('p.help', {role: 'status'}), steps = h('ol.todo', {'aria-live': 'polite'})
	const tls = select([['', 'automatic'], ['starttls', 'STARTTLS'], ['tls', 'Implicit TLS'], ['none', 'none']], now.smtp_tls_automatic ? '' : now.smtp_tls_mode), password = h('input', {type: 'password', placeholder: 'unchanged', autocomplete: 'new-password'})
	const rows = fields.map(([, label, , help], i) => field(label, inputs[i], help))
	const ca = h('textarea.mono', {rows: 2, spellcheck: 'false', value: now.smtp_ca_cert ?? ''})
	rows.splice(3, 0, field('SMTP password', password), field('Encryption', tls, 'Automatic uses STARTTLS if the server offers it, and requires it for a login.'),
		field('CA certificate', ca, 'In PEM: the CA of the mail server, or its self-signed certificate. Empty: the system’s CAs.'))
	const values = () => ({...Object.fromEntries(fields.map(([name], i) => [name, name === 'smtp_port' ? +inputs[i].value : inputs[i].value])),
		smtp_tls_mode: tls.value, smtp_ca_cert: ca.value, ...(password.value && {smtp_password: password.value})})
	let initial = values()
	return [form([rows, status], 'Save', async () => {
		const edited = changes(initial, values())
		const effects = [initial.smtp_host && 'smtp_host' in edited && 'The current mail server gets no more alerts, and its stored password is deleted.',
			initial.alert_webhook_url && 'alert_webhook_url' in edited && 'The current webhook gets no more alerts, and its URL and token are deleted.']
		status.textContent = ''
		if (effects.some(Boolean)) await confirm('Save', ...effects)
		await save('/v1/cluster', now, edited)
		const saved = await get('/v1/cluster')
		for (const key of Object.keys(edited).concat('smtp_port', 'smtp_tls_mode')) now[key] = saved[key] // the defaults of these two follow other fields
		password.value = ''
		initial = values()
		status.textContent = 'Saved.'
	}, act('Send a test', async () => {
		const answer = await ask('POST', '/v1/cluster/alerts/test', {}, {within: 60000})
		replace(steps, answer.steps.map(s => h('li', s.ok ? h('b', 'Passed: ') : [h('span.state.down', 'Failed'), ': '], `${s.way}, ${s.step}`, s.description && ': ' + s.description)))
	})), steps]
}
