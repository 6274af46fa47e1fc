// People: a user has roles, and a role has rights.

import {ask, get} from '../api.js'
import {databases, may, me} from '../data.js'
import {act, copyable, field, form, h, named, replace, table} from '../dom.js'
import {changes, confirm, confirmed, save} from '../writes.js'

const plain = {active: '', password_expired: 'Password expired', locked: 'Locked'}

export async function people([uid]) {
	const [users, roles] = await Promise.all([get('/v1/users'), get('/v1/roles')]), role = uid => roles.find(r => r.uid === uid)?.name ?? uid
	if (uid === 'new') return one({role_uids: [], bdbs_email_alerts: []}, roles)
	const user = users.find(u => u.uid === +uid)
	if (user) return one(user, roles)
	return h('div', h('div.head', h('p', `${users.length} ${users.length === 1 ? 'user' : 'users'}. Users get their permissions from their roles.`),
		may('create_new_user') && h('a.button.first', {href: '#/access/users/new'}, 'Add user')),
	table(['Name', 'Email', 'Database user name', 'Roles', 'Status'], users.map(u => [
		h('a', {href: '#/access/users/' + u.uid}, named(u.name || u.email)), u.email, h('code', u.database_user), u.role_uids.map(role).join(', ') || h('span.quiet', 'none'),
		plain[u.status] === '' ? h('span.quiet', 'Active') : h('span.state.warn', plain[u.status] ?? u.status)])))
}

// one edits a user, or makes one.
function one(u, roles) {
	const place = h('div'), name = h('input', {value: u.name ?? '', autocomplete: 'off', spellcheck: 'false', maxlength: 192}), mail = h('input', {type: 'email', value: u.email ?? '', autocomplete: 'off'})
	const account = h('output.mono'), showAccount = () => { account.value = /^\S+$/.test(name.value) ? name.value : mail.value }
	place.addEventListener('input', showAccount)
	showAccount()
	const boxes = roles.map(r => h('input', {type: 'checkbox', value: r.uid, checked: u.role_uids.includes(r.uid)}))
	const password = h('input', {type: 'password', autocomplete: 'new-password', placeholder: u.uid ? 'unchanged' : 'generated if empty'})
	const alerts = h('input', {type: 'checkbox', checked: u.uid ? u.email_alerts && (u.cluster_email_alerts || u.bdbs_email_alerts?.length > 0) : false})
	const values = () => ({name: name.value, email: mail.value, role_uids: boxes.filter(b => b.checked).map(b => +b.value), ...(password.value && {password: password.value}),
		email_alerts: alerts.checked, cluster_email_alerts: alerts.checked, bdbs_email_alerts: alerts.checked ? ['all'] : []})
	const initial = values(), path = '/v1/users/' + u.uid, who = () => named(u.name || u.email), replaced = 'The current passwords stop working, for the console and for databases.'
	const submit = async () => {
		if (!u.uid) {
			const made = await ask('POST', '/v1/users', values())
			return made.password ? shown(place, made) : '#/access/users'
		}
		const edited = changes(initial, values()), lost = roles.filter(r => u.role_uids.includes(r.uid) && edited.role_uids?.includes(r.uid) === false)
		const effects = [lost.length > 0 && [who(), ' loses these roles: ', named(lost.map(r => r.name).join(', ')), '.'], edited.password && replaced,
			('name' in edited || 'email' in edited) && 'The previous name or email address can no longer log in.']
		if (effects.some(Boolean)) await confirm('Save', ...effects)
		await save(path, u, edited)
		return '#/access/users'
	}
	replace(place, h('h2', u.uid ? named(u.name || u.email) : 'Add user'), form([
		field('Name', name), field('Email', mail, 'The console accepts the name or the email address.'), field('Database user name', account, 'Databases accept only this name in AUTH.'),
		h('fieldset.field.boxes', h('legend', 'Roles'), h('div', boxes.map((box, i) => h('label', box, ' ', named(roles[i].name), ' ', may1(roles[i]) !== roles[i].name && h('small.quiet', may1(roles[i])))))),
		field('Password', password), h('label.tick', alerts, h('span', h('b', 'Email alerts')))], u.uid ? 'Save' : 'Add user', submit, h('a.button', {href: '#/access/users'}, 'Cancel')),
	u.uid && h('section.remove', h('h2', 'Account actions'), h('div.tools',
		act('Reset password', async () => {
			await confirm('Reset password', replaced)
			shown(place, {...u, ...await ask('PUT', '/v1/users/password', {username: u.email || u.name})})
		}, {disabled: u.uid === me.uid}),
		act('Unlock', () => ask('POST', '/v1/users/actions/unlock', {username: u.email || u.name})),
		may('delete_user') && u.uid !== me.uid && act('Remove user', async () => {
			await confirmed('Remove user', path, now => [[named(now.name || now.email), ' is deleted permanently, and disconnected from the console and all databases.']])
			return '#/access/users'
		}))))
	return place
}

function shown(place, user) {
	replace(place, h('h2', 'Password of ', named(user.name || user.email)), h('p', copyable(user.password)), h('p.help', 'It is shown only once.'), h('a.button.first', {href: '#/access/users'}, 'Done'))
}

const managements = {
	none: 'None', db_viewer: 'DB Viewer', db_member: 'DB Member', cluster_viewer: 'Cluster Viewer', cluster_member: 'Cluster Member', user_manager: 'User Manager', admin: 'Admin',
}

/** may1 says what a role may do in the console. */
export const may1 = r => (managements[r.management] ?? r.management) + (r.resources ? ': ' + (r.resources.flatMap(x => x.uids).map(id => databases.find(db => db.uid === +id)?.name ?? 'database ' + id).join(', ') || 'none') : '')
export {managements}
