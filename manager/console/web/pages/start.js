// Before there is a cluster, or a session.

import {Silent, ask, get} from '../api.js'
import {field, form, h, replace} from '../dom.js'
import {bytes} from '../format.js'
import {loginForm} from '../login.js'

/** @param found what GET /v1/bootstrap answers */
export default found => found.bootstrap_status.state === 'completed' ? {title: 'Log in', alone: true, body: login(found.login_url)}
	: found.local_node_info ? {title: 'Setup', alone: true, body: setUp(found)} : {title: 'Not ready yet', alone: true, body: wait()}

// into shows the page that was asked for, from the beginning: nothing is left of who was here before.
const into = () => location.reload()

const login = url => h('div.steps', h('h1', 'Log in'), url && h('p.or', h('a.button.first', {href: `${url}?back=${encodeURIComponent('/' + location.hash)}`}, 'Log in with single sign-on')), loginForm(into),
	h('p.help.foot', 'If you have forgotten your password, run ', h('code', 'quorate rladmin cluster reset_password EMAIL'), ' on a machine of the cluster.'))

// wait is for a machine whose cluster is just being made, or goes on without most of its machines: somebody can log in as soon as it is there.
function wait() {
	const look = async () => {
		const found = await get('/v1/bootstrap', {once: true}).catch(() => null) // it may begin anew meanwhile
		if (found && (found.local_node_info || found.bootstrap_status.state === 'completed')) into()
		else setTimeout(look, 1000)
	}
	setTimeout(look, 1000)
	return h('div.steps', h('h1', 'The cluster is starting.'), h('p.quiet', 'This page continues automatically.'))
}

function setUp({local_node_info: m}) {
	const place = h('div.steps'), back = () => h('button', {type: 'button', onclick: choose}, 'Back')
	const address = m.available_addresses[0]?.address ?? location.hostname
	const user = h('input', {required: true, autocomplete: 'username', spellcheck: 'false', autocapitalize: 'none'}), password = h('input', {type: 'password', required: true}),
		zone = h('input', {autocomplete: 'off', placeholder: 'none'})
	const account = joins => {
		password.setAttribute('autocomplete', joins ? 'current-password' : 'new-password')
		return [field('Email', user, joins ? 'The login of an administrator of that cluster.' : 'The login of the first administrator.'), field('Password', password),
			field('Zone (rack ID)', zone, 'This machine’s rack or building. Replicas are spread across zones, so set it on all machines or on none.')]
	}

	function choose() {
		replace(place, h('h1', 'Setup'), h('p.quiet', `This machine is not in a cluster yet. It has the address ${address} and ${bytes(m.total_memory)} of memory.`),
			h('div.two',
				h('div', h('h2', 'New cluster'), h('p', 'Choose a name, and create the first administrator.'),
					h('button.first', {type: 'button', onclick: create}, 'Create cluster')),
				h('div', h('h2', 'Existing cluster'), h('p', 'You need the address of a machine that is in the cluster.'),
					h('button', {type: 'button', onclick: join}, 'Join cluster'))))
	}

	// begin has this machine come to a cluster, and returns when it is there.
	async function begin(action, cluster) {
		await surely('/v1/bootstrap/' + action, {action, cluster, credentials: {username: user.value, password: password.value}, node: {identity: {rack_id: zone.value}}})
		for (;;) {
			const {bootstrap_status: now} = await get('/v1/bootstrap', {once: true}).catch(() => ({bootstrap_status: {}})) // its certificate changes meanwhile
			if (now.state === 'error') throw Error(now.error_details?.message ?? now.error_code)
			if (now.state === 'completed') break
			await new Promise(done => setTimeout(done, 300))
		}
		await surely('/v1/session', {username: user.value, password: password.value})
		into()
	}

	function create() {
		const name = h('input', {value: 'cluster.local', required: true, maxlength: 64, spellcheck: 'false'})
		replace(place, h('h1', 'Create cluster'), form([field('Cluster name (FQDN)', name, 'Databases have addresses such as redis-12000.cluster.local.'), account(false)], 'Next',
			() => begin('create_cluster', {name: name.value, nodes: []}), back()))
		user.focus()
	}

	function join() {
		const other = h('input', {placeholder: '10.77.0.1', required: true, spellcheck: 'false'})
		replace(place, h('h1', 'Join cluster'), form([field('Address', other, 'The IP address or console URL of any machine in the cluster.'), account(true)], 'Join',
			() => begin('join_cluster', {nodes: [other.value.trim()]}), back()))
		other.focus()
	}

	choose()
	return place
}

/** surely is ask where a connection may end on which an answer is due: the machine gets another certificate, and browsers end all when an address changes. */
async function surely(path, body) {
	for (let tries = 0; ; tries++) {
		try {
			return await ask('POST', path, body, {once: true})
		} catch (error) {
			if (tries && error.status === 409) return null // it had arrived
			if (!(error instanceof Silent) || tries === 10) throw error
			await new Promise(done => setTimeout(done, 300))
		}
	}
}
