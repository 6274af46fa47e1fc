// Rules for data. The builder writes the text that one could also type, and a command can be tried against it: the server judges both.

import {ask, get} from '../api.js'
import {may} from '../data.js'
import {act, field, form, h, named, replace, select, sentence, tell} from '../dom.js'
import {trying} from '../trying.js'
import {changes, confirm, confirmed, save} from '../writes.js'

const levels = {'+@read': 'read', '+@read +@write': 'read and write', '+@all -@dangerous': 'all that isn’t dangerous', '+@all': 'everything', '+@geo': 'positions (geo)',
	'+@stream': 'streams', '+@string': 'strings', '+@hash': 'hashes', '+@list': 'lists', '+@set': 'sets', '+@sortedset': 'sorted sets', '+@pubsub': 'publish and subscribe'}
const words = text => text.trim().split(/\s+/).filter(Boolean)

export async function rules([uid]) {
	const saved = await get('/v1/redis_acls'), old = saved.find(a => a.uid === +uid)
	const name = h('input', {value: old?.name ?? '', required: true, maxlength: 192, autocomplete: 'off'})
	const level = select([['', 'as the rule below says'], ...Object.entries(levels)], old ? '' : '+@read'), keys = h('input', {placeholder: '*', spellcheck: 'false'})
	const never = h('input', {placeholder: 'KEYS', spellcheck: 'false'}), rule = h('input.mono', {spellcheck: 'false', required: true, value: old?.acl ?? '+@read ~*'})
	const attempt = h('input.mono', {value: 'SET cart:17 2', spellcheck: 'false'}), verdict = h('output'), row = field('Rule', rule, 'What the server gets. You can also type here.')

	function build() {
		if (!level.value) return
		const patterns = words(keys.value).length ? words(keys.value) : ['*']
		rule.value = [level.value, ...words(never.value).map(c => '-' + c.toLowerCase()), ...patterns.map(k => '~' + k)].join(' ')
		test()
	}
	const test = trying(() => ask('POST', '/v1/redis_acls/test', {acl: rule.value, command: attempt.value}), (answer, error) => {
		tell(row, error && /^acl: /.test(error.message) ? sentence(error) : '')
		replace(verdict, error ? sentence(error) : [answer.allowed ? h('b', 'Allowed') : h('span.state.down', 'Refused'), answer.description && ': ' + answer.description])
	})

	for (const control of [level, keys, never]) control.addEventListener('input', build)
	for (const control of [rule, attempt]) control.addEventListener('input', test)
	rule.addEventListener('input', () => { level.value = '' })
	test()
	return h('div.beside.form',
		h('div', form([
			field('Name', name), field('May', level), field('Keys', keys, 'Patterns, with spaces between them. Empty: all keys.'),
			field('But never', never, 'Commands that are refused all the same.'), row, field('Try a command', attempt), h('p.verdict', verdict)],
		old ? 'Save rule' : 'Add rule', async () => {
			const values = {name: name.value, acl: rule.value}
			if (old?.used_by.length && old.acl !== values.acl) await confirm('Save rule', ['The new ACL applies immediately, also to open connections, for: ', named(old.used_by.map(text).join(', ')), '.'])
			await (old ? save('/v1/redis_acls/' + old.uid, old, changes(old, values)) : ask('POST', '/v1/redis_acls', values))
			return '#/access/rules' + (location.hash === '#/access/rules' ? '/' : '')
		}, old && h('a.button', {href: '#/access/rules'}, 'Cancel')),
		old && may('delete_redis_acl') && h('section.remove', h('h2', 'Remove this rule'), h('p', old.used_by.length ? `Used by ${old.used_by.map(text).join(', ')}.` : 'Nobody uses it.'),
			act('Remove rule', async () => {
				await confirmed('Remove rule', '/v1/redis_acls/' + old.uid, now => [['The ACL ', named(now.name), ' is deleted permanently.']])
				return '#/access/rules'
			}))),
		h('aside.connect', h('h2', 'Saved rules'),
			h('dl', saved.map(a => [h('dt', h('a', {href: '#/access/rules/' + a.uid}, named(a.name)), a.used_by.length > 0 && [' for ', a.used_by.map(text).join(', ')]), h('dd', h('code', a.acl))]))))
}

const text = by => by.role_name ? `${by.role_name} in ${by.bdb_name}` : `${by.name ?? by.user ?? 'an application'} in ${by.bdb_name}`
