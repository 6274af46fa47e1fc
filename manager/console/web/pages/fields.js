// The settings of a database, in groups. The Configuration tab and the search both use this list.

import {h, select} from '../dom.js'
import {memory, size, typed} from '../format.js'

/**
 * @typedef {object} Setting
 * @property {string} name the field in the API
 * @property {string} label
 * @property {string} [help]
 * @property {string} [also] more words for the search
 * @property {(db: object) => HTMLElement} make
 * @property {(text: string) => any} [send] converts the control's value for the API
 * @property {(text: string) => string} [option] the command-line option, if it is not --set
 */

const text = (value, props) => h('input', {value, spellcheck: 'false', ...props})
const lines = value => h('textarea.mono', {rows: 2, spellcheck: 'false', value})
const checkbox = name => ({name, make: db => h('input', {type: 'checkbox', checked: db[name]}), send: v => v === 'true'})
const number = (name, min, max) => ({name, make: db => h('input', {type: 'number', min, max, required: true, value: db[name] ?? ''}), send: v => v === '' ? v : +v})
const oneOf = (name, options) => ({name, make: db => select(Object.entries(options), db[name])})
const policies = ['noeviction', 'allkeys-lru', 'allkeys-lfu', 'allkeys-random', 'volatile-lru', 'volatile-lfu', 'volatile-ttl', 'volatile-random']

function readTag(pair) {
	const [key, ...rest] = pair.split('=')
	return {key: key.trim(), value: rest.join('=').trim()}
}

/** @type {Record<string, Setting[]>} */
export const groups = {
	General: [
		{name: 'name', label: 'Name', also: 'rename', make: db => text(db.name, {maxlength: 63, required: true})},
		{name: 'tags', label: 'Tags', help: 'For example: team=shop, env=test', make: db => text(db.tags.map(t => `${t.key}=${t.value}`).join(', ')),
			send: v => v.split(',').filter(pair => pair.trim()).map(readTag)},
	],
	Capacity: [
		{name: 'memory_size', label: 'Memory limit', also: 'maxmemory RAM', make: db => text(typed(db.memory_size)), send: v => Number.isNaN(size(v)) ? v : size(v),
			option: v => '--memory ' + memory(size(v)), help: 'With replication, half of it is available for data. 0 means no limit.'},
		{...oneOf('eviction_policy', Object.fromEntries(policies.map(p => [p, p]))), label: 'Eviction policy', also: 'maxmemory-policy LRU LFU', option: v => '--eviction ' + v,
			help: 'What happens at the memory limit: noeviction rejects writes, allkeys policies evict any key, and volatile policies evict only keys with a TTL.'},
		{...number('max_connections', 0), label: 'Connection limit', also: 'maxclients', help: 'For each machine. 0 means the default of 10,000.'},
	],
	'High availability': [
		{...checkbox('replication'), label: 'Replication', also: 'replicas HA', option: v => '--replication=' + v, help: 'Keeps the data on three machines, so that any one can fail.'},
		{...checkbox('witness'), label: 'Witness', help: 'The third replica keeps its data on disk only, which is as safe and saves memory. Applies only with a single shard.'},
		{...checkbox('rack_aware'), label: 'Rack-zone awareness', help: 'Requires each replica to be in a different zone.'},
	],
	Clustering: [
		{...checkbox('sharding'), label: 'Database clustering', option: () => '', help: 'Divides the keys among several shards, to use more processors and disks.'},
		{...number('shards_count', 1, 64), label: 'Number of shards', also: 'resharding scale', option: v => '--shards ' + v},
		{...oneOf('shards_placement', {sparse: 'Sparse', dense: 'Dense'}), label: 'Shard placement', option: v => '--placement ' + v,
			help: 'Sparse spreads the primaries over the machines. Dense keeps them on one.'},
		{name: 'shard_key_regex', label: 'Custom hashing policy', make: db => lines((db.shard_key_regex ?? []).map(rule => rule.regex).join('\n')),
			send: v => v.split('\n').filter(Boolean).map(regex => ({regex})),
			help: 'One regular expression per line, or empty for the standard hashing policy. It does not affect placement: multi-key commands work across shards anyway. Not available with the OSS Cluster API.'},
	],
	Durability: [
		{...oneOf('data_persistence', {aof: 'Append-only file (AOF)', snapshot: 'Snapshot (RDB)', disabled: 'None'}), label: 'Persistence', also: 'AOF RDB snapshot', option: v => '--persistence ' + v,
			help: 'Snapshot syncs every second, and also writes RDB files. None leaves syncing to the operating system.'},
		{...oneOf('aof_policy', {'appendfsync-always': 'Every write', 'appendfsync-every-sec': 'Every second'}), label: 'Fsync policy', also: 'appendfsync',
			help: 'With Every write, a write is on disk before it is acknowledged.'},
	],
	Diagnostics: [
		{name: 'notify_keyspace_events', label: 'Keyspace notifications', make: db => text(db.notify_keyspace_events ?? '', {placeholder: db.notify_keyspace_events == null ? 'unknown' : 'off'}),
			help: 'The event classes of notify-keyspace-events, such as KEA for all events or Ex for expirations.'},
		{...number('slowlog_log_slower_than', -1), label: 'Slow log threshold (µs)', help: 'Commands that run at least this long are logged. -1 disables the slow log.'},
	],
	Security: [
		{...oneOf('tls_mode', {enabled: 'Required', disabled: 'Off'}), label: 'TLS', also: 'SSL encryption'},
		{name: 'authentication_ssl_client_certs', label: 'Client CA', also: 'mutual TLS mTLS certificates', make: db => lines(db.authentication_ssl_client_certs.map(c => c.client_cert).join('\n')),
			send: v => (v.match(/-----BEGIN[^]*?-----END [^-]*-----/g) ?? (v.trim() ? [v] : [])).map(client_cert => ({client_cert})),
			help: 'Enforces client authentication (mutual TLS): clients must present one of these PEM certificates, or one signed by them.'},
		{name: 'tls_certificate', label: 'Server certificate', make: db => lines(db.tls_certificate), option: () => '--tls-cert-file FILE',
			help: 'In PEM. If empty, the cluster issues and renews the certificate.'},
		{name: 'tls_key', label: 'Private key', make: () => lines(''), option: () => '--tls-key-file FILE', help: 'The key of the server certificate. It cannot be displayed again.'},
		{...checkbox('default_user'), label: 'Default user', also: 'default database access', help: 'Lets clients connect without a user name, with the password below.'},
	],
}
