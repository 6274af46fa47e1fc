// Redis ACLs. The builder writes the text that one could also type, and a command can be tried against it: the server judges both.

import {ask, get} from '../api.js'
import {may} from '../data.js'
import {act, field, form, h, named, replace, select, sentence, tell} from '../dom.js'
import {trying} from '../trying.js'
import {changes, confirm, confirmed, save} from '../writes.js'

const levels = {'+@read': 'Read', '+@read +@write': 'Read and write', '+@all -@dangerous': 'Not dangerous', '+@all': 'All commands', '+@geo': 'Geo',
	'+@stream': 'Streams', '+@string': 'Strings', '+@hash': 'Hashes', '+@list': 'Lists', '+@set': 'Sets', '+@sortedset': 'Sorted sets', '+@pubsub': 'Pub/Sub'}
const words = text => text.trim().split(/\s+/).filter(Boolean)

export async function rules([uid]) {
	const saved = await get('/v1/redis_acls'), old = saved.find(a => a.uid === +uid)
	const name = h('input', {value: old?.name ?? '', required: true, maxlength: 192, autocomplete: 'off'})
	const level = select([['', 'Custom'], ...Object.entries(levels)], old ? '' : '+@read'), keys = h('input', {placeholder: '*', spellcheck: 'false'})
	const never = h('input', {placeholder: 'KEYS', spellcheck: 'false'}), rule = h('input.mono', {spellcheck: 'false', required: true, value: old?.acl ?? '+@read ~*'})
	const attempt = h('input.mono', {value: 'SET cart:17 2', spellcheck: 'false'}), verdict = h('output'), row = field('ACL rule', rule, 'In Redis ACL syntax. You can also edit it directly.')

	function build() {
		if (!level.value) return
		const patterns = words(keys.value).length ? words(keys.value) : ['*']
		rule.value = [level.value, ...words(never.value).map(c => '-' + c.toLowerCase()), ...patterns.map(k => '~' + k)].join(' ')
		test()
	}
	const test = trying(() => ask('POST', '/v1/redis_acls/test', {acl: rule.value, command: attempt.value}), (answer, error) => {
		tell(row, error && /^acl: /.test(error.message) ? sentence(error) : '')
		replace(verdict, error ? sentence(error) : [answer.allowed ? h('b', 'Allowed') : h('span.state.down', 'Denied'), answer.description && ': ' + answer.description])
	})

	for (const control of [level, keys, never]) control.addEventListener('input', build)
	for (const control of [rule, attempt]) control.addEventListener('input', test)
	rule.addEventListener('input', () => { level.value = '' })
	test()
	return h('div.beside.form',
		h('div', h('h2', 'ACL builder'), form([
			field('Name', name), field('Allowed commands', level), field('Key patterns', keys, 'Separate them with spaces. Leave it empty for all keys.'),
			field('Denied commands', never, 'Exceptions to the allowed commands.'), row, field('Test a command', attempt), h('p.verdict', verdict)],
		old ? 'Save ACL' : 'Add ACL', async () => {
			const values = {name: name.value, acl: rule.value}
			if (old?.used_by.length && old.acl !== values.acl) await confirm('Save ACL', ['The new ACL applies immediately, also to open connections, for: ', named(old.used_by.map(text).join(', ')), '.'])
			await (old ? save('/v1/redis_acls/' + old.uid, old, changes(old, values)) : ask('POST', '/v1/redis_acls', values))
			return '#/access/rules' + (location.hash === '#/access/rules' ? '/' : '')
		}, old && h('a.button', {href: '#/access/rules'}, 'Cancel')),
		old && may('delete_redis_acl') && h('section.remove', h('h2', 'Remove this ACL'), h('p', old.used_by.length ? `Used by ${old.used_by.map(text).join(', ')}.` : 'It is not in use.'),
			act('Remove ACL', async () => {
				await confirmed('Remove ACL', '/v1/redis_acls/' + old.uid, now => [['The ACL ', named(now.name), ' is deleted permanently.']])
				return '#/access/rules'
			}))),
		h('aside.connect', h('h2', 'Saved ACLs'),
			h('dl', saved.map(a => [h('dt', h('a', {href: '#/access/rules/' + a.uid}, named(a.name))),
				h('dd', h('code', a.acl), h('p.help', 'Used by: ', named(a.used_by.map(text).join(', ') || 'none')))]))))
}

const text = by => by.role_name ? `${by.role_name} in ${by.bdb_name}` : `${by.name ?? by.user ?? 'an application'} in ${by.bdb_name}`
