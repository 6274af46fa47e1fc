// The Data tab of a database: logging in, and its tools.

import {get} from '../../api.js'
import {may} from '../../data.js'
import {act, field, form, h, named, replace, tabs} from '../../dom.js'
import {analysis} from './analysis.js'
import {captures} from './captures.js'
import {connections} from './connections.js'
import {indexes} from './indexes.js'
import {keys} from './keys.js'
import {prompt} from './prompt.js'
import {Session} from './session.js'

const tools = {keys: ['Keys', keys], prompt: ['Command prompt', prompt], clients: ['Clients', connections], memory: ['Memory analysis', analysis],
	indexes: ['Search indexes', indexes], captures: ['Captures and leases', captures]}

/** @type {Map<number, Session>} */
const sessions = new Map()

/** data returns the tab. @param {import('../../data.js').Database} db @param {string} [tool] */
export async function data(db, tool) {
	if (!sessions.has(db.uid)) sessions.set(db.uid, new Session(db.uid))
	const session = sessions.get(db.uid), access = await get(`/v1/bdbs/${db.uid}/data`), page = h('div.data-page')
	const chosen = Object.hasOwn(tools, tool) ? tool : 'keys'
	if (!access.database_user && !session.credentials?.username) session.credentials = null
	if (access.database_user && !access.client_cert_required) session.credentials ??= {}

	function draw() {
		if (!session.credentials) return replace(page, login(session, access, draw))
		const number = h('input', {id: 'logical-database', type: 'number', min: 0, value: session.number, onchange: () => {
			session.number = Math.max(0, Math.floor(+number.value))
			draw()
		}})
		return replace(page,
			h('div.head', tabs(Object.entries(tools).map(([key, [text]]) => [text, `#/database/${db.uid}/data/${key}`, key === chosen]), 'Data tools'),
				h('div.identity', !db.oss_cluster && h('label', 'Logical database ', number),
					h('span', 'Connected as ', h('b', named(session.credentials.username || access.database_user))),
					act('Change user', () => { session.credentials = null; draw() }, {kind: '.small'}))),
			tools[chosen][1](session))
	}
	return draw()
}

// login asks for the credentials that the database needs, and tests them.
function login(session, access, done) {
	const user = h('input', {placeholder: 'default', autocomplete: 'off', spellcheck: 'false', autocapitalize: 'none'})
	const password = h('input', {type: 'password', autocomplete: 'off', required: !access.open_default_user})
	const [certificate, key] = [0, 1].map(() => h('textarea.mono', {rows: 3, required: true, spellcheck: 'false'}))
	const connect = async as => {
		const credentials = {...as, client_cert: certificate.value, client_key: key.value}
		await session.post('commands', {credentials, db: 0, commands: ['PING']})
		session.credentials = credentials
		done()
	}
	return [h('h2', 'Connect to the database'),
		h('p.quiet.intro', 'Commands run with the permissions of the user that you enter. The credentials are forgotten when you reload the page. ',
			!access.database_user && ['To connect with your console login instead, you need a local user with a role that has an ACL in this database. ',
				may('update_bdb', session.uid) && h('a', {href: `#/database/${session.uid}/users`}, 'Grant a role access')]),
		form([field('Database user', user), field('Database password', password, access.open_default_user ? 'The default user has no password.' : ''),
			access.client_cert_required && [field('Client certificate', certificate, 'In PEM. This database requires one.'), field('Client private key', key, 'In PEM.')]],
		'Connect', () => connect({username: user.value || 'default', password: password.value}),
		access.database_user && act('Connect with my account', () => connect({})))]
}
