// A new database in two steps: what it is for, then its name. Every field has a value that works, and the manager says what comes of them.

import {ask} from '../api.js'
import {databases, databaseBy, listen, liveEndpoints, machines, refresh} from '../data.js'
import {copyable, field, form, h, named, replace, sentence, tell} from '../dom.js'
import {memory as option, password as draw, size} from '../format.js'
import {plain} from '../health.js'
import {about, trying} from '../trying.js'
import {snippets} from '../snippets.js'
import {adopt} from './adopt.js'
import {everywhere} from './clusters.js'

const kinds = {
	last: ['Primary data store', 'Replicated on three machines. At the memory limit, writes are rejected.',
		{memory: '1 GB', replication: true, eviction: 'noeviction'}],
	cache: ['Cache', 'Replicated on three machines. At the memory limit, the least recently used keys are evicted.',
		{memory: '1 GB', replication: true, eviction: 'allkeys-lru'}],
	try: ['Development', 'Not replicated, with little memory.', {memory: '100 MB', replication: false, eviction: 'noeviction'}],
}

export default function ([part]) {
	if (part === 'adopt') return {title: 'Adopt a server', body: adopt()}
	if (part === 'everywhere') return {title: 'Create an Active-Active database', body: everywhere()}
	const place = h('div.steps', {tabindex: -1})
	let kind = machines.length > 2 ? 'last' : 'try', kept = null // what was typed, if somebody goes back

	// step shows one, and has screen readers begin there.
	function step(...children) {
		replace(place, children)
		place.focus({preventScroll: true})
	}

	function first() {
		step(head(1), h('form', {onsubmit: e => { e.preventDefault(); second() }},
			h('fieldset.kinds', h('legend', 'Purpose'),
				Object.entries(kinds).map(([key, [text, more]]) => h('label',
					h('input', {type: 'radio', name: 'kind', value: key, checked: key === kind, onchange: () => { kind = key; kept = null }}),
					h('span', h('b', text), h('span.help', more))))),
			h('div.tools', h('button.first', 'Next'), h('a.button', {href: '#/databases'}, 'Cancel')),
			h('p.help.foot', 'You can also create a ', h('a', {href: '#/create/everywhere'}, 'Geo-Distributed (Active-Active) database'), ', or ', h('a', {href: '#/create/adopt'}, 'adopt a running Quorate server'), '.')))
	}

	function second() {
		const set = kept ?? {...kinds[kind][2], name: '', port: '', protect: false}
		const name = h('input', {required: true, maxlength: 63, autocomplete: 'off', spellcheck: 'false', placeholder: free(), value: set.name}),
			memory = h('input', {required: true, spellcheck: 'false', value: set.memory}),
			port = h('input', {type: 'number', min: 1, max: 65535, placeholder: 'chosen by the cluster', value: set.port})
		const replication = h('input', {type: 'checkbox', checked: set.replication}), cluster = h('input', {type: 'checkbox', checked: !!set.cluster}), protect = h('input', {type: 'checkbox', checked: set.protect})
		const rows = {name: field('Name', name, 'Letters, digits and hyphens.'), memory_size: field('Memory limit', memory), port: field('Port', port)}
		const ticks = h('label.tick', replication, h('span', h('b', 'Replication'), h('span.help', 'Keeps the data on three machines, so that any one can fail.'))), wrong = h('p.refused', {role: 'alert'}), command = h('div')
		const notices = h('ul.notices'), secret = draw()
		const wanted = () => ({
			name: name.value || free(), memory_size: size(memory.value), replication: replication.checked, eviction_policy: set.eviction, ...(cluster.checked && {oss_cluster: true}), ...(port.value && {port: +port.value}),
			...(protect.checked && {authentication_redis_pass: secret}),
		})

		// check asks the manager what would come of it, with the number that is missing if it can't be.
		const check = trying(() => ask('POST', '/v1/bdbs?dry_run', wanted()), (answer, error) => {
			const of = error && about(error)
			for (const [key, row] of Object.entries(rows)) tell(row, of === key ? sentence(error) : '', answer?.effects.filter(e => e.field === key).map(e => plain(e.text)))
			wrong.textContent = error && !rows[of] ? sentence(error) : ''
			replace(notices, answer?.notices?.map(text => h('li', h('span.state.warn', text))))
			replace(command, copyable(`quorate manager database create ${name.value || free()} --memory ${option(size(memory.value))}${replication.checked ? ' --replication' : ''}${cluster.checked ? ' --set oss_cluster=true' : ''}`
				+ `${port.value ? ' --port ' + port.value : ''} --set eviction_policy=${set.eviction}${protect.checked ? ' --client-password' : ''}`))
		})
		const keep = () => { kept = {...set, name: name.value, memory: memory.value, port: port.value, replication: replication.checked, cluster: cluster.checked, protect: protect.checked} }
		const el = form([rows.name, ticks, rows.memory_size, h('label.tick', protect, h('span', h('b', 'Require a password'), h('span.help', 'Generates one for the default user.'))),
			h('details', {open: !!port.value}, h('summary', 'Advanced options'), rows.port,
				h('label.tick', cluster, h('span', h('b', 'OSS Cluster API'), h('span.help', 'Clients must support Redis Cluster, and connect directly to each shard. You cannot change this later.'))), command), notices, wrong], 'Activate', async () => {
			const made = await ask('POST', '/v1/bdbs', wanted())
			await refresh().catch(() => {})
			done(made, !made.open_to_all && secret)
		}, h('button', {type: 'button', onclick: () => { keep(); first() }}, 'Back'))
		el.addEventListener('input', check)
		step(head(2), el)
		check()
		name.focus()
	}

	function done(made, secret) {
		const [{dns_name: host, port}] = made.endpoints, [endpoint = {host, port, text: `${host}:${port}`}] = liveEndpoints(made), title = h('h1')
		const draw = () => {
			const now = databaseBy(made.uid)
			replace(title, named(made.name), now?.status === 'active' ? ' is available.' : now?.status === 'creation-failed' ? ` could not be created: ${now.status_reason}` : ' is being created.')
		}
		draw()
		step(title, h('dl.ready',
			h('dt', 'Endpoint'), h('dd', copyable(endpoint.text)),
			secret && [h('dt', 'Password'), h('dd', copyable(secret), h('p.help', 'It is shown only once. You can replace it at any time.'))],
			h('dt', 'Try it'), h('dd', copyable(snippets(made, endpoint)['redis-cli'].replace(' \\\n ', '') + ' INFO'))),
		h('div.tools', h('a.button.first', {href: '#/database/' + made.uid}, 'Open ' + made.name), h('a.button', {href: '#/databases'}, 'All databases')))
		listen(title, draw)
	}

	first()
	return {title: 'Create database', body: place}
}

const head = number => [h('p.quiet', `Step ${number} of 2`), h('h1', 'Create database')]

// free is a name that nobody has.
function free() {
	for (let i = 1; ; i++) if (!databases.some(db => db.name === 'db-' + i)) return 'db-' + i
}
